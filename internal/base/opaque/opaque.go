// Package opaque keeps the fields of idem's contexts out of a program's logs.
package opaque

import "log/slog"

const text = "idem context"

// Printing makes a context print as a fixed text, so that loggers and mock libraries don't read its
// fields. Embed it in any context type that a program receives, if its fields lead to the principal
// or input, or if other goroutines change them.
type Printing struct{}

// String implements [fmt.Stringer].
func (Printing) String() string { return text }

// GoString implements [fmt.GoStringer].
func (Printing) GoString() string { return text }

// LogValue implements [slog.LogValuer].
func (Printing) LogValue() slog.Value { return slog.StringValue(text) }
