package tests_test

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/format/outcome"
	"github.com/idem-go/idem/internal/format/outcome/envelope"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func FuzzJoinKey(f *testing.F) {
	f.Add("a:b", "c", "a", "b:c")
	f.Add("1:a,", "x", "a", "1:x,")
	f.Add(strings.Repeat("k", 254), "", strings.Repeat("k", 255), "~")
	f.Fuzz(func(t *testing.T, a, b, c, d string) {
		same := a == c && b == d
		if key := idem.JoinKey(a, b); key != "" && (key == idem.JoinKey(c, d)) != same {
			t.Errorf("%q, %q and %q, %q are both %q", a, b, c, d, key)
		}
		if key := idem.JoinKey(a, b); key != "" && (key == idem.JoinKey(c) || key == idem.JoinKey(a, b, c)) {
			t.Errorf("lists of several lengths are %q", key)
		}
		if a != "" && c != "" && b != "" && d != "" {
			stored := driver.Key{Scope: identity.JoinScope(a, b), ID: identity.Shorten(b)}
			if other := (driver.Key{Scope: identity.JoinScope(c, d), ID: identity.Shorten(d)}); (stored == other || stored.String() == other.String()) != same {
				t.Errorf("%q, %q and %q, %q are both %+v", a, b, c, d, stored)
			}
			if identity.JoinScope(a) == identity.JoinScope(c, d) {
				t.Errorf("%q and %q, %q are one scope", a, c, d)
			}
			if len(stored.Scope) > driver.MaxKeyPart || len(stored.ID) > driver.MaxKeyPart {
				t.Errorf("%d and %d bytes are stored", len(stored.Scope), len(stored.ID))
			}
		}
	})
}

type declined struct{ Code string }

func (d *declined) Error() string { return "declined: " + d.Code }

// holds is a store that has the same outcome for every key.
type holds struct {
	driver.Driver

	outcome []byte
}

func (h *holds) Claim(context.Context, driver.ClaimParams) (driver.ClaimResult, error) {
	return driver.ClaimResult{Decision: driver.DecisionCompleted, Outcome: h.outcome, Format: 1}, nil
}

// replayer returns a function that replays a stored outcome.
func replayer(tb testing.TB) func(stored []byte) error {
	tb.Helper()
	store := &holds{Driver: stores.Memory(tb)}
	op := operationOn(tb, store, idem.AtLeastOnce, idem.Replayable[*declined]("d"), idem.ReplayableSentinel("c", context.Canceled))
	return func(stored []byte) error {
		store.outcome = stored
		_, err := idem.Execute(context.Background(), "k", func(context.Context) (parcelValue, error) { return parcelValue{}, nil }, idem.On(op))
		return err
	}
}

type parcelValue struct {
	ID    string
	Items []string
	Next  *parcelValue
	At    time.Time
}

func FuzzReplay(f *testing.F) {
	replay := replayer(f)
	value, err := codec.MessagePack().Append(nil, &parcelValue{ID: "x", Items: []string{"a"}, At: time.Unix(1, 0)})
	if err != nil {
		f.Fatal(err)
	}
	f.Add(append(envelope.AppendHeader(nil, envelope.Value, "msgpack", outcome.TypeName(reflect.TypeFor[parcelValue]()), ""), value...))
	f.Add(append(envelope.AppendHeader(nil, envelope.Value, "json", outcome.TypeName(reflect.TypeFor[parcelValue]()), ""), `{"ID":"x"}`...))
	f.Add(append(envelope.AppendHeader(nil, envelope.Failure, "msgpack", "d", "declined: x"), "\x01d\x08\x81\xa4Code\xa1x\x01c\x00"...))
	f.Add(envelope.AppendHeader(nil, envelope.Omitted, "", "", ""))
	f.Add(envelope.AppendTransformed(nil, []string{"aead"}))
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, stored := range [][]byte{data, envelope.Close(slices.Clone(data))} {
			err := replay(stored)
			var e *idem.Error
			var r *idem.ReplayedError
			if err != nil && !errors.As(err, &e) && !errors.As(err, &r) {
				t.Errorf("%T: %v", err, err)
			}
			if e != nil && !errors.Is(e, idem.ErrUnreadable) && !errors.Is(e, idem.ErrResultOmitted) {
				t.Error(e)
			}
		}
	})
}
