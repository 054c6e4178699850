package zstd_test

import (
	"bytes"
	"math"
	"testing"

	"github.com/idem-go/idem/codec/zstd"
	"github.com/idem-go/idem/internal/testenv"
)

func TestOptionsAcceptTheLargestInteger(t *testing.T) {
	t.Parallel()
	outcome := bytes.Repeat([]byte("abc"), zstd.DefaultThreshold)
	for name, option := range map[string]func(int) zstd.Option{"WithMaxSize": zstd.WithMaxSize, "WithThreshold": zstd.WithThreshold} {
		z := transform(t, option(math.MaxInt))
		sealed, err := z.Seal(nil, outcome, nil)
		testenv.Must(t, err)
		if got, err := z.Open(nil, sealed, nil); err != nil || !bytes.Equal(got, outcome) {
			t.Errorf("%s: got %d bytes, %v; want the original outcome", name, len(got), err)
		}
	}
}
