package main

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/text/encoding/unicode"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/testenv"
)

// outage is a store in which some payments timed out.
type outage struct {
	address string
	op      *idem.Operation
}

func newOutage(t *testing.T, keys ...string) outage {
	t.Helper()
	o := outage{address: newFile(t)}
	o.op = operation(t, open(t, o.address), "payments", idem.AtMostOnce)
	for _, key := range keys {
		attempt(t, o.op, key, context.DeadlineExceeded)
	}
	return o
}

func (o outage) wantUnknown(t *testing.T, want ...string) {
	t.Helper()
	var got []string
	for u, err := range o.op.Unknown(t.Context()) {
		testenv.Must(t, err)
		got = append(got, u.Key)
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("got the unknown outcomes %q, want %q", got, want)
	}
}

func fileWith(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "keys.txt")
	testenv.Must(t, os.WriteFile(path, []byte(text), 0o600))
	markSaved(t, path)
	return path
}

// markSaved gives a file the exact time, because a file system's own clock can lag by milliseconds.
func markSaved(t *testing.T, path string) {
	t.Helper()
	testenv.Must(t, os.Chtimes(path, time.Now(), time.Now()))
}

func TestFileOfKeysIsReadAsEditorsAndSpreadsheetsSaveIt(t *testing.T) {
	t.Parallel()
	const plain = "pay-1\n3:ann,1:7,\n"
	fromPowerShell, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(plain)
	testenv.Must(t, err)
	for _, text := range []string{plain, fromPowerShell, "\ufeffpay-1\r\n\"\"\r\n\"3:ann,1:7,\"\r\n", "\r pay-1\t\r\r3:ann,1:7,\rpay-1"} {
		o := newOutage(t, "pay-1", "pay-2", "3:ann,1:7,")
		wantChange(t, o.address, exitDone, "Changed 2 of 2 keys", "resolve", "--keys-file", fileWith(t, text), "--not-run")
		o.wantUnknown(t, "pay-2")
	}
}

func TestFileOfKeysIsShownAndChangesNothingUntilItIsConfirmed(t *testing.T) {
	t.Parallel()
	o := newOutage(t, "pay-1", "pay-2")
	r := command(t, "resolve", "--keys-file", fileWith(t, "pay-2\n"), "--not-run", "--why", "ticket 7", "--store", o.address)
	if r.status != exitNotChanged || !strings.Contains(r.stdout, "pay-2") || strings.Contains(r.stdout, "pay-1") {
		t.Errorf("got %+v, want only the file's key, and no change", r)
	}
	o.wantUnknown(t, "pay-1", "pay-2")
}

func TestOneDoubtfulLineKeepsAFileOfKeysFromChangingAnything(t *testing.T) {
	t.Parallel()
	o := newOutage(t, "pay-1")
	attempt(t, o.op, "paid", nil)
	for _, tenant := range []string{"acme", "globex"} {
		attempt(t, o.op, "shared", context.DeadlineExceeded, idem.WithScope(tenant))
	}
	resolve := func(text string, flags ...string) []string {
		return append([]string{"resolve", "--not-run", "--keys-file", fileWith(t, text)}, flags...)
	}

	wantChange(t, o.address, exitNotChanged, `line 1, "key"`, resolve("key\npay-1")...)
	wantChange(t, o.address, exitNotChanged, `line 2, "paid"`, resolve("pay-1\npaid")...)
	wantChange(t, o.address, exitNotChanged, `line 1, "pay-1,paid"`, resolve("pay-1,paid")...)
	wantChange(t, o.address, exitFailed, "2 unknown outcomes have this key", resolve("pay-1\nshared")...)
	wantChange(t, o.address, exitFailed, "has no keys", resolve("\n")...)
	wantChange(t, o.address, exitUsage, "--replace applies to only one key", resolve("pay-1", "--replace")...)
	o.wantUnknown(t, "pay-1", "shared", "shared")

	wantChange(t, o.address, exitDone, "acme", resolve("shared", "--operation", "payments", "--scope", "acme")...)
	o.wantUnknown(t, "pay-1", "shared")
}

func TestFileOfKeysIsNoEvidenceAboutALaterRun(t *testing.T) {
	t.Parallel()
	o, file := newOutage(t, "pay-1"), fileWith(t, "pay-1")
	wantChange(t, o.address, exitDone, "Recorded as not run", "resolve", "--keys-file", file, "--not-run")

	attempt(t, o.op, "pay-1", context.DeadlineExceeded)
	wantChange(t, o.address, exitNotChanged, "after the file was saved", "resolve", "--keys-file", file, "--not-run")
	o.wantUnknown(t, "pay-1")
}

func TestFileOfKeysIsNoEvidenceAboutAnotherTenantsLaterPayment(t *testing.T) {
	t.Parallel()
	o := newOutage(t)
	attempt(t, o.op, "order-7", context.DeadlineExceeded, idem.WithScope("acme"))
	file := fileWith(t, "order-7")
	wantChange(t, o.address, exitDone, "Recorded as not run", "resolve", "--keys-file", file, "--not-run")

	attempt(t, o.op, "order-7", context.DeadlineExceeded, idem.WithScope("globex"))
	wantChange(t, o.address, exitNotChanged, "after the file was saved", "resolve", "--keys-file", file, "--not-run")
	o.wantUnknown(t, "order-7")
}

// Removing the reported lines saves the file again, after which nothing reveals the other later runs.
func TestEveryLineWithALaterRunIsReported(t *testing.T) {
	t.Parallel()
	o, file := newOutage(t, "pay-1"), fileWith(t, strings.Repeat("settled\n", admin.DefaultLimit+1)+"pay-1")
	wantChange(t, o.address, exitDone, "Recorded as not run", "resolve", "pay-1", "--not-run")
	attempt(t, o.op, "pay-1", context.DeadlineExceeded)

	for _, says := range []string{`"pay-1": its last run began after the file was saved`, "and 1 more"} {
		wantChange(t, o.address, exitNotChanged, says, "resolve", "--keys-file", file, "--not-run")
	}
}
