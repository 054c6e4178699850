package outcome_test

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/internal/format/outcome"
	"github.com/idem-go/idem/internal/testenv"
)

func TestFailureNeverExceedsTheStoresLimit(t *testing.T) {
	t.Parallel()
	var (
		sentinels []error
		known     []outcome.Error
	)
	for i := range 3 {
		sentinel := errors.New("frozen")
		sentinels = append(sentinels, sentinel)
		known = append(known, outcome.Error{
			Name:   fmt.Sprint("frozen-", i),
			Match:  func(err error) bool { return errors.Is(err, sentinel) },
			Encode: func(codec.Codec, error) ([]byte, error) { return nil, nil },
			Decode: func(codec.Codec, []byte) (error, error) { return sentinel, nil },
		})
	}

	for registered := range len(sentinels) + 1 {
		for _, textSize := range []int{0, 20, 1000} {
			failure := errors.Join(append(sentinels[:registered:registered], errors.New(strings.Repeat("x", textSize)))...)
			for limit := 32; limit < 400; limit++ {
				format := outcome.Format{MaxResult: math.MaxInt, MaxStored: limit, Errors: known}
				stored, _, err := format.Failure(paymentKey, codec.MessagePack(), failure, false)
				testenv.Must(t, err)
				if len(stored) > limit {
					t.Fatalf("%d sentinels and %d bytes of text: got %d bytes, want at most %d", registered, textSize, len(stored), limit)
				}
				lacks := func(name string) bool { return !strings.Contains(string(stored), name) }
				if registered > 0 && lacks("frozen-0") || registered == 3 && limit > 80 && lacks("frozen-2") {
					t.Fatalf("with a limit of %d, %+q lacks a sentinel that fits", limit, stored)
				}
			}
		}
	}
}

// The header already names the only registered error, so its message is what's worth keeping.
func TestFailureWithOneSentinelKeepsItsMessageInASmallStore(t *testing.T) {
	t.Parallel()
	frozen := errors.New("on hold")
	format := outcome.Format{MaxResult: math.MaxInt, MaxStored: 36, Errors: []outcome.Error{{
		Name:   "frozen-0",
		Match:  func(err error) bool { return errors.Is(err, frozen) },
		Encode: func(codec.Codec, error) ([]byte, error) { return nil, nil },
	}}}
	stored, _, err := format.Failure(paymentKey, codec.MessagePack(), frozen, false)
	if err != nil || !strings.Contains(string(stored), "frozen-0") || !strings.Contains(string(stored), "on hold") {
		t.Errorf("got %+q and %v, want the sentinel's name and its message", stored, err)
	}
}
