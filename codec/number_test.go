package codec_test

import (
	"testing"

	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/internal/testenv"
)

func TestStoredIntegerIsNeverRoundedIntoAFloat(t *testing.T) {
	t.Parallel()
	checkLargestExactInteger[float32](t, 1<<24)
	checkLargestExactInteger[float64](t, 1<<53)
}

func checkLargestExactInteger[F float32 | float64](t *testing.T, largest int64) {
	t.Helper()
	for stored, exact := range map[int64]bool{largest: true, -largest: true, largest + 1: false, -largest - 1: false} {
		data, err := codec.MessagePack().Append(nil, &stored)
		testenv.Must(t, err)
		var got F
		err = codec.MessagePack().Decode(data, &got)
		switch {
		case exact && (err != nil || int64(got) != stored):
			t.Errorf("%T: got %.0f and %v, want %d", got, got, err, stored)
		case !exact && err == nil:
			t.Errorf("%T: got %.0f for %d, want an error", got, got, stored)
		}
	}
}
