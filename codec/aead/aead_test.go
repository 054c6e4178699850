package aead_test

import (
	"bytes"
	"errors"
	"testing"

	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/codec/aead"
	"github.com/idem-go/idem/internal/testenv"
)

func key(id string, fill byte) aead.Key {
	return aead.Key{ID: id, Secret: bytes.Repeat([]byte{fill}, aead.SecretSize)}
}

func ring(t *testing.T, write aead.Key, read ...aead.Key) codec.Transform {
	t.Helper()
	r, err := aead.New(write, read...)
	testenv.Must(t, err)
	return r
}

func TestChangedOrMovedOutcomeCannotBeOpened(t *testing.T) {
	t.Parallel()
	r, secret := ring(t, key("a", 1)), []byte("card 4111")
	sealed, err := r.Seal([]byte("head"), secret, []byte("payments:pay-42"))
	if err != nil || !bytes.HasPrefix(sealed, []byte("head")) || bytes.Contains(sealed, secret) {
		t.Fatalf("got %q, %v, want an encrypted outcome after the prefix", sealed, err)
	}
	sealed = sealed[4:]
	if got, err := r.Open([]byte("x"), sealed, []byte("payments:pay-42")); err != nil || string(got) != "xcard 4111" {
		t.Fatalf("got %q, %v, want the outcome after the prefix", got, err)
	}
	if _, err := r.Open(nil, sealed, []byte("payments:pay-43")); !errors.Is(err, aead.ErrOpen) {
		t.Error("an outcome was opened for another record:", err)
	}
	for i := range sealed {
		changed := bytes.Clone(sealed)
		changed[i] ^= 1
		if _, err := r.Open(nil, changed, []byte("payments:pay-42")); !errors.Is(err, aead.ErrOpen) {
			t.Errorf("byte %d was changed: got %v, want aead.ErrOpen", i, err)
		}
		if _, err := r.Open(nil, sealed[:i], []byte("payments:pay-42")); !errors.Is(err, aead.ErrOpen) {
			t.Errorf("only %d bytes are left: got %v, want aead.ErrOpen", i, err)
		}
	}
	again, err := r.Seal(nil, secret, []byte("payments:pay-42"))
	if err != nil || bytes.Equal(again, sealed) {
		t.Error("the same outcome was encrypted twice with the same result:", err)
	}
}

func TestOldKeyStillDecrypts(t *testing.T) {
	t.Parallel()
	sealed, err := ring(t, key("old", 1)).Seal(nil, []byte("x"), nil)
	testenv.Must(t, err)
	if got, err := ring(t, key("new", 2), key("old", 1)).Open(nil, sealed, nil); err != nil || string(got) != "x" {
		t.Fatalf("got %q, %v, want x", got, err)
	}
	for name, wrong := range map[string]codec.Transform{"absent": ring(t, key("new", 2)), "another": ring(t, key("old", 2))} {
		if _, err := wrong.Open(nil, sealed, nil); !errors.Is(err, aead.ErrOpen) {
			t.Errorf("%s: got %v, want aead.ErrOpen", name, err)
		}
	}
}

func TestInvalidKeysAreRefused(t *testing.T) {
	t.Parallel()
	for name, keys := range map[string][]aead.Key{
		"short secret": {{ID: "a", Secret: []byte("short")}},
		"no ID":        {key("", 1)},
		"long ID":      {key(string(make([]byte, 256)), 1)},
		"twice":        {key("a", 1), key("a", 2)},
	} {
		if _, err := aead.New(keys[0], keys[1:]...); err == nil {
			t.Errorf("%s: got no error", name)
		}
	}
}

func FuzzOpen(f *testing.F) {
	r, err := aead.New(key("a", 1))
	if err != nil {
		f.Fatal(err)
	}
	sealed, err := r.Seal(nil, []byte("x"), []byte("k"))
	if err != nil {
		f.Fatal(err)
	}
	f.Add(sealed[:len(sealed)-1])
	f.Fuzz(func(t *testing.T, stored []byte) {
		if got, err := r.Open(nil, stored, []byte("k")); err == nil && string(got) != "x" {
			t.Fatalf("%q was opened as %q", stored, got)
		}
	})
}
