package processes_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec/aead"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/integration/internal/mongotest"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

const secret = "card 4111-1111-1111-1111"

// encrypted returns an operation that encrypts its outcomes. It encrypts with the first key, and
// can decrypt with all.
func encrypted(t *testing.T, d driver.Driver, keys ...byte) *idem.Operation {
	t.Helper()
	ring := make([]aead.Key, 0, len(keys))
	for _, k := range keys {
		ring = append(ring, aead.Key{ID: fmt.Sprint("key ", k), Secret: bytes.Repeat([]byte{k}, aead.SecretSize)})
	}
	transform, err := aead.New(ring[0], ring[1:]...)
	testenv.Must(t, err)
	op := stores.Operation(t, "sealed", d, idem.AtLeastOnce, longLease, idem.WithTransforms(transform), idem.Replayable[*declinedError]("declined"),
		idem.WithFingerprintKey([]byte("0123456789abcdef")))
	return op
}

// dump returns everything that the store keeps, as seen by somebody who can read its disk.
func dump(t *testing.T, p allstores.Place) string {
	t.Helper()
	if p.Driver == mongoDriver {
		return dumpMongo(t, p)
	}
	var all strings.Builder
	server := p.Open(t)
	if c := server.Redis; c != nil {
		keys, err := c.Do(t.Context(), c.B().Keys().Pattern(p.Table+"*").Build()).AsStrSlice()
		testenv.Must(t, err)
		for _, key := range keys {
			data, err := c.Do(t.Context(), c.B().Dump().Key(key).Build()).ToString() // the value as it appears in a backup
			testenv.Must(t, err)
			fields, hashErr := c.Do(t.Context(), c.B().Hgetall().Key(key).Build()).AsStrMap()
			text, textErr := c.Do(t.Context(), c.B().Get().Key(key).Build()).ToString()
			if hashErr != nil {
				testenv.Must(t, textErr)
			}
			_, _ = fmt.Fprint(&all, key, data, fields, text)
		}
		return all.String()
	}
	rows, err := server.DB.QueryxContext(t.Context(), "SELECT * FROM "+p.Table) //nolint:unqueryvet // all columns, also future ones
	testenv.Must(t, err)
	defer func() { _ = rows.Close() }()
	for rows.Next() {
		values, err := rows.SliceScan()
		testenv.Must(t, err)
		for _, v := range values {
			if b, ok := v.([]byte); ok {
				v = string(b)
			}
			_, _ = fmt.Fprint(&all, v, "\n")
		}
	}
	testenv.Must(t, rows.Err())
	if p.Driver == "sqlite" {
		path, _, _ := strings.Cut(strings.TrimPrefix(p.DSN, "file:"), "?")
		files, err := filepath.Glob(path + "*") // the database and its log
		testenv.Must(t, err)
		for _, f := range files {
			data, err := os.ReadFile(f)
			testenv.Must(t, err)
			all.Write(data)
		}
		if len(files) < 2 {
			t.Errorf("only %q was read", files)
		}
	}
	return all.String()
}

func dumpMongo(t *testing.T, p allstores.Place) string {
	t.Helper()
	cursor, err := mongotest.Connect(t, p.DSN).Collection(p.Table).Find(t.Context(), bson.M{})
	testenv.Must(t, err)
	var all []byte
	for cursor.Next(t.Context()) {
		all = append(all, cursor.Current...)
	}
	testenv.Must(t, cursor.Err())
	return string(all)
}

func TestDumpOfAnEncryptedStoreHidesTheSecret(t *testing.T) {
	t.Parallel()
	everyStore(t, func(t *testing.T, where allstores.Place, d driver.Driver) {
		t.Helper()
		op := encrypted(t, d, 1)
		value := func(ctx context.Context) (string, error) {
			return idem.Step(ctx, "step", func(context.Context) (string, error) { return secret, nil })
		}
		failure := func(context.Context) error { return fmt.Errorf("%s: %w", secret, &declinedError{Code: secret}) }
		replays := func(op *idem.Operation) {
			t.Helper()
			got, err := idem.Execute(t.Context(), "value", value, idem.On(op), idem.WithFingerprint(secret))
			if err != nil || got != secret {
				t.Errorf("%q, %v", got, err)
			}
			err = idem.Do(t.Context(), "failure", failure, idem.On(op))
			if declined, ok := errors.AsType[*declinedError](err); !ok || declined.Code != secret {
				t.Error(err)
			}
		}
		replays(op)
		all := dump(t, where)
		const part = "4111-" // digits alone could be a part of a time
		if len(all) < 300 || strings.Contains(all, part) {
			t.Fatalf("%d bytes, the secret is at %d", len(all), strings.Index(all, part))
		}
		if !strings.Contains(all, "value") { // the key "value" shows that the dump contains the records
			t.Errorf("%q", all)
		}

		value = func(context.Context) (string, error) { t.Error("the function ran again"); return "", nil }
		failure = func(context.Context) error { t.Error("the function ran again"); return nil }
		replays(encrypted(t, d, 2, 1)) // with a new key and the old one
		wrong := encrypted(t, d, 2)
		if _, err := idem.Execute(t.Context(), "value", value, idem.On(wrong)); !errors.Is(err, idem.ErrUnreadable) || !errors.Is(err, aead.ErrOpen) {
			t.Error("without the old key:", err)
		}
		moved(t, d)
		if _, err := idem.Execute(t.Context(), "moved", value, idem.On(op)); !errors.Is(err, idem.ErrUnreadable) || !errors.Is(err, aead.ErrOpen) {
			t.Error("an outcome that was copied to another key:", err)
		}
		t.Logf("the dump has %d bytes", len(all))
	})
}

// moved copies the outcome of one key to another, as an attacker with write access to the store
// could.
func moved(t *testing.T, d driver.Driver) {
	t.Helper()
	i, ok := driver.As[driver.Inspector](d)
	if !ok {
		t.Fatal("the driver does not implement driver.Inspector")
	}
	res, err := i.Inspect(t.Context(), driver.InspectParams{Key: driver.Key{Scope: "sealed", ID: "value"}})
	testenv.Must(t, err)
	p := driver.ClaimParams{
		Key: driver.Key{Scope: "sealed", ID: "moved"}, Token: driver.Token{1}, Lease: time.Minute, OnLapse: driver.TakeOver,
		Guarantee: driver.AtLeastOnce, Retention: time.Hour, Format: 1,
	}
	_, err = d.Claim(t.Context(), p)
	testenv.Must(t, err)
	_, err = d.Complete(t.Context(), driver.CompleteParams{
		Key: p.Key, Token: p.Token, To: driver.StateCompleted, Outcome: res.Record.Outcome, Retention: p.Retention, Format: 1,
	})
	testenv.Must(t, err)
}
