package apitest_test

import (
	"context"
	"errors"
	"math"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// looseDetailsError has a type that the codecs accept, although they can't store every value of it.
type looseDetailsError struct {
	Details map[string]any
	Note    failingNote
}

func (*looseDetailsError) Error() string { return "invalid" }

// failingNote can't be encoded unless it's empty, and quotes itself in the error.
type failingNote string

func (n failingNote) MarshalText() ([]byte, error) {
	if n != "" {
		return nil, errors.New(string(n))
	}
	return []byte("none"), nil
}

func (*failingNote) UnmarshalText([]byte) error { return nil }

func TestLogSaysWhyARegisteredErrorCannotBeEncodedWithoutQuotingIt(t *testing.T) {
	t.Parallel()
	type violation struct{ Field string }
	type namedMap map[string]any
	detail := func(value any) *looseDetailsError {
		return &looseDetailsError{Details: map[string]any{"SECRET": value}}
	}

	for name, c := range map[string]struct {
		codec   codec.Codec
		failure *looseDetailsError
		want    string
	}{
		"struct":             {codec.MessagePack(), detail(violation{"SECRET"}), "Details[] of type apitest_test.violation"},
		"named map":          {codec.MessagePack(), detail(namedMap{"SECRET": 1}), "Details[] of type apitest_test.namedMap"},
		"struct in JSON":     {codec.JSON(), detail(violation{"SECRET"}), "Details[]"},
		"invalid UTF-8":      {codec.JSON(), detail("SECRET\xff"), "invalid UTF-8"},
		"NaN in JSON":        {codec.JSON(), detail(math.NaN()), "NaN"},
		"own method":         {codec.MessagePack(), &looseDetailsError{Note: "SECRET"}, "check that the codec supports its fields"},
		"own method in JSON": {codec.JSON(), &looseDetailsError{Note: "SECRET"}, "check that the codec supports its fields"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var log testenv.Log
			op, err := idem.New("payments", stores.Memory(t), idem.AtLeastOnce,
				idem.WithLogger(log.Logger()), idem.WithCodec(c.codec), idem.Replayable[*looseDetailsError]("invalid"))
			testenv.Must(t, err)
			for _, key := range []string{"order-7", "order-8"} {
				if err := idem.Do(t.Context(), key, func(context.Context) error { return c.failure }, idem.On(op)); !errors.Is(err, c.failure) {
					t.Fatalf("got %v, want the function's error", err)
				}
			}

			warnings := log.Lines("ignored field")
			if len(warnings) != 1 || !strings.Contains(warnings[0], c.want) || strings.Contains(warnings[0], "SECRET") {
				t.Errorf("got the warnings %q, want one that contains %q and no data", warnings, c.want)
			}
		})
	}
}
