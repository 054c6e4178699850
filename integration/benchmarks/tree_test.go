package benchmarks_test

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/internal/testenv"
)

// splitPayment is a tree whose amounts only its JSON methods keep, so the default codec stores each
// node's JSON too.
type splitPayment struct {
	cents int
	Parts []splitPayment
}

type splitPaymentJSON struct {
	Cents int            `json:"cents"`
	Parts []splitPayment `json:"parts"`
}

func (s *splitPayment) MarshalJSON() ([]byte, error) {
	return json.Marshal(splitPaymentJSON{s.cents, s.Parts})
}

func (s *splitPayment) UnmarshalJSON(data []byte) error {
	var decoded splitPaymentJSON
	err := json.Unmarshal(data, &decoded)
	*s = splitPayment{decoded.Cents, decoded.Parts}
	return err
}

// BenchmarkDeepTree reports, as x-decode, how many times longer it takes to encode a tree with 200
// levels than to decode it.
func BenchmarkDeepTree(b *testing.B) {
	const depth = 200
	tree := splitPayment{cents: 5}
	for range depth - 1 {
		tree = splitPayment{cents: 5, Parts: []splitPayment{tree}}
	}

	var encoding, decoding time.Duration
	b.ReportAllocs()
	for b.Loop() {
		began := time.Now()
		stored, err := codec.MessagePack().Append(nil, &tree)
		testenv.Must(b, err)
		encoding += time.Since(began)

		began = time.Now()
		testenv.Must(b, codec.MessagePack().Decode(stored, new(splitPayment)))
		decoding += time.Since(began)
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(encoding.Seconds()/float64(b.N), "s/encode")
	b.ReportMetric(decoding.Seconds()/float64(b.N), "s/decode")
	b.ReportMetric(float64(encoding)/float64(decoding), "x-decode")
}
