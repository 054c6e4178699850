package tests_test

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec/aead"
	"github.com/idem-go/idem/conformance/faults"
	idemmemory "github.com/idem-go/idem/drivers/memory"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/stores"
)

const (
	markedRequest        = "request that is private"
	markedResult         = "result that is confidential"
	markedJobInput       = "job input that is personal"
	markedPrincipal      = "ada@shop.example"
	markedEncryptionKey  = "made-up encryption key, 32 bytes"
	markedFingerprintKey = "invented fingerprint key"
)

var errPaymentPanicked = errors.New("the payment panicked")

func TestNothingPrintedRevealsDataOrKeys(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		requests      []string
		failingMethod string // the driver's method that fails
		panics        bool
		unencrypted   bool  // otherwise, a context has only the ciphertext of a job's input
		wantErr       error // from the last request
		wantLog       string
	}{
		"success":           {requests: []string{markedRequest}, wantLog: "in the job"},
		"unencrypted":       {requests: []string{markedRequest}, unencrypted: true, wantLog: "in the job"},
		"replay":            {requests: []string{markedRequest, markedRequest}},
		"mismatch":          {requests: []string{markedRequest, markedRequest + "!"}, wantErr: idem.ErrMismatch},
		"failed claim":      {requests: []string{markedRequest}, failingMethod: "Claim", wantErr: idem.ErrStore},
		"failed completion": {requests: []string{markedRequest}, failingMethod: "Complete", wantLog: "not recorded"},
		"panic":             {requests: []string{markedRequest}, panics: true, wantErr: errPaymentPanicked, wantLog: "the job's bug"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				var out printedOutput
				op := markedOperation(t, &out, test.failingMethod, test.unencrypted)
				pay := markedPayment(t, &out, op, test.panics)
				var err error
				for _, request := range test.requests {
					err = pay(request)
					out.show("returned", err)
				}
				if drainErr := op.Drain(t.Context()); test.failingMethod == "Complete" {
					wantError(t, drainErr, idem.ErrStore)
					out.show("drained", drainErr)
				} else {
					testenv.Must(t, drainErr)
				}
				synctest.Wait()
				out.show("operation", op)

				if !errors.Is(err, test.wantErr) || len(out.Lines(test.wantLog)) == 0 {
					t.Errorf("got %v and the output %q, want %v and a line with %q", err, out.Lines(), test.wantErr, test.wantLog)
				}
				out.wantNone(t, markedRequest, markedResult, markedJobInput, markedPrincipal, markedEncryptionKey, markedFingerprintKey)
			})
		})
	}
}

func markedOperation(t *testing.T, out *printedOutput, failingMethod string, unencrypted bool) *idem.Operation {
	t.Helper()
	opts := []idem.OperationOption{
		idem.WithFingerprintKey([]byte(markedFingerprintKey)),
		idem.WithLogger(slog.New(slog.NewTextHandler(out, &slog.HandlerOptions{Level: slog.LevelDebug}))),
		idem.WithObserver(idem.Observer{Notice: func(ctx context.Context, n idem.Notice) { out.show("notice", ctx, n.Err) }}),
	}
	if !unencrypted {
		ring, err := aead.New(aead.Key{ID: "1", Secret: []byte(markedEncryptionKey)})
		testenv.Must(t, err)
		out.show("transform", ring)
		opts = append(opts, idem.WithTransforms(ring))
	}

	memory, err := idemmemory.New()
	testenv.Must(t, err)
	store := faults.Inject(memory, func(c faults.Call) faults.CallFault { return faults.CallFault{Before: c.Method == failingMethod} })
	return operationOn(t, store, idem.AtLeastOnce, opts...)
}

// markedPayment returns a call that starts a job. Both print their contexts.
func markedPayment(t *testing.T, out *printedOutput, op *idem.Operation, panics bool) func(request string) error {
	t.Helper()
	sendReceipt, err := idem.Later(op, "receipt", idem.KeyOf(func(string) string { return "receipt-7" }), func(ctx context.Context, _ string) error {
		out.show("in the job", ctx)
		if panics {
			panic("the job's bug")
		}
		return nil
	})
	testenv.Must(t, err)

	return func(request string) (err error) {
		defer func() {
			if value := recover(); value != nil {
				err = fmt.Errorf("%w: %+v", errPaymentPanicked, value)
			}
		}()
		_, err = idem.Execute(t.Context(), "order-7", func(ctx context.Context) (string, error) {
			derived, cancel := context.WithCancel(ctx)
			defer cancel()
			out.show("in the payment", ctx, derived)
			testenv.Must(t, sendReceipt(t.Context(), markedJobInput))
			if panics {
				panic("the payment's bug")
			}
			return markedResult, nil
		}, idem.On(op), idem.WithScope(markedPrincipal), idem.WithFingerprint(request))
		return err
	}
}

// printedOutput collects idem's log, and values as a program would print them.
type printedOutput struct{ testenv.Log }

func (o *printedOutput) show(label string, values ...any) {
	for _, value := range values {
		_, _ = fmt.Fprintf(o, "%s: %v %+v %#v\n", label, value, value, value)
		slog.New(slog.NewTextHandler(o, nil)).Info("printed", "value", value)
		slog.New(slog.NewJSONHandler(o, nil)).Info("printed", "value", value)
	}
}

func (o *printedOutput) wantNone(t *testing.T, markers ...string) {
	t.Helper()
	for _, marker := range markers {
		for _, spelling := range spellingsOf([]byte(marker)) {
			if lines := o.Lines(spelling); len(lines) > 0 {
				t.Errorf("%q appears as %q in %s", marker, spelling, lines[0])
			}
		}
	}
}

// spellingsOf returns the ways in which data can appear, even if it's part of a longer value.
func spellingsOf(data []byte) []string {
	decimal := strings.Trim(fmt.Sprintf("%d", data), "[]")
	goSyntax := strings.ReplaceAll(fmt.Sprintf("% #x", data), " ", ", ")
	spellings := []string{string(data), hex.EncodeToString(data), decimal, goSyntax}
	// Base64 encodes groups of three bytes, and data can begin anywhere in a group.
	for offset := range 3 {
		rest := data[offset:]
		spellings = append(spellings, base64.StdEncoding.EncodeToString(rest[:len(rest)/3*3]))
	}
	return spellings
}

func TestLoggedStoreURLHasNoPassword(t *testing.T) {
	t.Parallel()
	u, err := stores.Parse("postgres://app:secret@db/shop")
	testenv.Must(t, err)

	var log bytes.Buffer
	slog.New(slog.NewJSONHandler(&log, nil)).Info("opening", "store", u)
	if strings.Contains(log.String(), "secret") {
		t.Errorf("got %s, want no password", &log)
	}
}

//go:noinline
func panicWithCards([2]int64) { panic("boom") }

func TestPanicAfterTheCommitIsReportedWithoutArguments(t *testing.T) {
	t.Parallel()
	var got string
	observer := idem.Observer{Notice: func(_ context.Context, n idem.Notice) { got += fmt.Sprint(n.Err) }}
	op := operationOn(t, allstores.Open(t, testenv.SQLite), idem.ExactlyOnce, idem.WithObserver(observer))
	testenv.Must(t, idem.Do(t.Context(), "k", func(ctx context.Context) error {
		return idem.AfterCommit(ctx, func(context.Context) { panicWithCards([2]int64{0x4242424242}) })
	}, idem.On(op)))

	if !strings.Contains(got, "panicWithCards") || strings.Contains(got, "4242424242") {
		t.Errorf("got %s, want the function without its arguments", got)
	}
}

func TestNoVerbPrintsAnEncryptionOrFingerprintKey(t *testing.T) {
	t.Parallel()
	key := aead.Key{ID: "1", Secret: []byte(markedEncryptionKey)}
	op := memoryOperation(t, idem.AtLeastOnce, idem.WithFingerprintKey([]byte(markedFingerprintKey)))

	var out printedOutput
	out.show("key", key, &key)
	for _, verb := range []string{"%v", "%s", "%q", "%x", "%d"} {
		for _, value := range []any{key, []aead.Key{key}, op} {
			_, _ = fmt.Fprintf(&out, verb+"\n", value)
		}
	}
	out.wantNone(t, markedEncryptionKey, markedFingerprintKey)
}
