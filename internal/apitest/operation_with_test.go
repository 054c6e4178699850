package apitest_test

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/errs"
	"github.com/idem-go/idem/internal/testenv"
)

func TestOperationWithOtherDefaultsHasTheSameKeys(t *testing.T) {
	t.Parallel()
	op := newOperation(t, idem.AtLeastOnce)
	long, err := op.With(idem.WithRetention(48*time.Hour), idem.WithLeaseTTL(time.Minute))
	testenv.Must(t, err)
	ran := 0
	for key, first := range map[string]*idem.Operation{"a": op, "b": long} {
		for _, next := range []*idem.Operation{first, op, long} {
			if err := idem.Do(t.Context(), key, func(context.Context) error { ran++; return nil }, idem.On(next)); err != nil {
				t.Error(key, err)
			}
		}
	}
	if ran != 2 {
		t.Error(ran, "runs, want one for each key")
	}
	for key, want := range map[string]time.Duration{"a": idem.DefaultRetention, "b": 48 * time.Hour} {
		rec, found, err := op.Inspect(t.Context(), key)
		if err != nil || !found || rec.LifeLeft > want || rec.LifeLeft < want-time.Hour {
			t.Errorf("%s is kept for %v, want %v (%v)", key, rec.LifeLeft, want, err)
		}
	}
}

func TestClassifierOfWithIsAskedFirst(t *testing.T) {
	t.Parallel()
	kinds := func(known map[string]idem.FailureKind) idem.Option {
		return idem.WithClassifier(func(err error) idem.FailureKind { return known[err.Error()] })
	}
	op, err := lenientOperation(t, idem.AtLeastOnce, kinds(map[string]idem.FailureKind{"a": idem.KindBug, "b": idem.KindBug})).
		With(kinds(map[string]idem.FailureKind{"a": idem.KindInfrastructure}))
	testenv.Must(t, err)
	for text, want := range map[string]idem.FailureKind{"a": idem.KindInfrastructure, "b": idem.KindBug, "c": idem.KindDomain} {
		if got := op.Classify(errors.New(text)); got != want {
			t.Errorf("%s is %v, want %v", text, got, want)
		}
	}
}

func TestWrongOptionsOfWithAreRefused(t *testing.T) {
	t.Parallel()
	op := newOperation(t, idem.AtLeastOnce)
	for want, opts := range map[string][]idem.Option{
		"must not be nil":      {nil},
		"did you mean":         {idem.WithRetention(5)},
		"exceeds WithMaxLease": {idem.WithLeaseTTL(2 * time.Hour)},
	} {
		if _, err := op.With(opts...); !errors.Is(err, idem.ErrConfig) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v does not say %q", err, want)
		}
	}
	if _, err := (*idem.Operation)(nil).With(); !errors.Is(err, idem.ErrConfig) {
		t.Error(err)
	}
}

func TestReplayedFailureNamesTheTypeOfTheOriginalError(t *testing.T) {
	t.Parallel()
	op := newOperation(t, idem.AtLeastOnce, idem.WithClassifier(func(error) idem.FailureKind { return idem.KindDomain }))
	_, notFound := os.Open("/no such file")
	for want, failure := range map[string]error{
		"*fs.PathError": errors.Join(errors.New("first"), notFound),
		"":              errors.New("declined"),
	} {
		fails := func(context.Context) error { return failure }
		_ = idem.Do(t.Context(), "k"+want, fails, idem.On(op))
		err := idem.Do(t.Context(), "k"+want, fails, idem.On(op))
		if replayed, ok := errs.As[*idem.ReplayedError](err); !ok || replayed.Name != want {
			t.Errorf("%#v, want the name %q", err, want)
		}
	}
}
