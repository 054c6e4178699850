// Package anthropic stands in for the SDK, which is slow to compile. integration/results/sdks runs the manual's code with the real one.
package anthropic

type Message struct{}

func (Message) RawJSON() string             { return "" }
func (*Message) UnmarshalJSON([]byte) error { return nil }
