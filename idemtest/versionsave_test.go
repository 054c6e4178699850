package idemtest

import (
	"context"
	"crypto/rand"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/internal/testenv"
)

// ownRow simulates a row that a saga inserts and then loads. Like a real row, it's missing from a
// saved state.
func ownRow() (insert, load body, emptyTable Option) {
	var missing error
	insert = inStep("insert", func(*Process) func(context.Context) (string, error) {
		return func(context.Context) (string, error) {
			missing = nil
			return "", nil
		}
	})
	load = func(*Process) func(context.Context) (string, error) {
		return func(context.Context) (string, error) { return "", missing }
	}
	return insert, load, beforeEachRun(func() { missing = errors.New("no rows") })
}

// rowWithRandomID is like ownRow, but no later run can write the same row again.
func rowWithRandomID() (insertAndLoad body, emptyTable Option) {
	var stored string
	return func(*Process) func(context.Context) (string, error) {
		return func(ctx context.Context) (string, error) {
			id, err := idem.Step(ctx, "insert", func(context.Context) (string, error) {
				stored = rand.Text()
				return stored, nil
			})
			if err == nil && id != stored {
				err = errors.New("no rows")
			}
			return "", err
		}
	}, beforeEachRun(func() { stored = "" })
}

func stepReturning[T any](result T) body {
	return func(*Process) func(context.Context) (string, error) {
		return func(ctx context.Context) (string, error) {
			return "", testenv.ErrorOf(idem.Step(ctx, "price", func(context.Context) (T, error) { return result, nil }))
		}
	}
}

// warningsOfSave saves a version, which must pass, and returns what that prints.
func warningsOfSave(t *testing.T, dir string, build version, opts ...Option) string {
	t.Helper()
	var warnings strings.Builder
	wantReport(t, reportOf(t, &versionTest{config: configAfterBaseline(t, dir, build, opts), wantsSave: true, warnings: &warnings}))
	return warnings.String()
}

func TestSaveWarnsOnlyIfStatesNeedRows(t *testing.T) {
	t.Parallel()
	insert, load, emptyTable := ownRow()
	wantReport(t, warningsOfSave(t, t.TempDir(), running(insert), emptyTable))
	wantReport(t, warningsOfSave(t, t.TempDir(), running(insert, load), emptyTable), "can't finish without your rows")
}

func TestUncheckedRenameIsListedBeforeAndDuringTheSave(t *testing.T) {
	t.Parallel()
	for oldName, change := range map[string]struct{ old, renamed body }{
		"step book":                  {inTxStep("book", withoutEffect), inTxStep("record", withoutEffect)},
		"type " + billName:           {stepReturning(bill{500, 1}), stepReturning(invoice{500, 1})},
		"field map[string]int.Cents": {stepReturning(map[string]int{"Cents": 5}), stepReturning(map[string]int{"Total": 5})},
	} {
		dir := t.TempDir()
		insertAndLoad, emptyTable := rowWithRandomID()
		wantReport(t, saveVersion(t, dir, running(insertAndLoad, change.old), emptyTable))

		renamed := running(insertAndLoad, change.renamed)
		wantReport(t, checkVersions(t, dir, renamed, emptyTable), "IDEMTEST_SAVE=1 and -v", oldName, "instead of saving")
		wantReport(t, warningsOfSave(t, dir, renamed, emptyTable), oldName, "delete the new file")
	}
}

func TestRenameIsListedIfOnlyTheNewCodeReadsRows(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	insertAndLoad, emptyTable := rowWithRandomID()
	wantReport(t, saveVersion(t, dir, running(inStep("insert", withoutEffect), stepReturning(bill{500, 1})), emptyTable))
	wantReport(t, checkVersions(t, dir, running(insertAndLoad, stepReturning(invoice{500, 1})), emptyTable), "whether you renamed", billName)
}

func TestRenameIsListedOnceForMergedBranches(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	insert, load, emptyTable := ownRow()
	for _, name := range []string{"left", "right"} {
		wantReport(t, saveVersion(t, dir, running(insert, load, inStep("shared", withoutEffect), inStep(name, withoutEffect)), emptyTable))
	}

	report := checkVersions(t, dir, running(insert, load, inStep("renamed", withoutEffect)), emptyTable)
	for _, name := range []string{"step left", "step right", "step shared"} {
		if got := strings.Count(report, name); got != 1 {
			t.Errorf("got %q %d times, want it once:\n%s", name, got, report)
		}
	}
}

func TestRemovalOrCheckedRenameIsNotListed(t *testing.T) {
	t.Parallel()
	insert, load, emptyTable := ownRow()
	for _, r := range []refactor{
		{old: running(insert, load, inStep("a", withoutEffect)), safe: running(insert, load, shipping)},
		{old: running(inStep("a", chargingWithOwnKey)), safe: running(inStep("b", chargingWithOwnKey))},
	} {
		dir := t.TempDir()
		wantReport(t, saveVersion(t, dir, r.old, emptyTable))
		if report := checkVersions(t, dir, r.safe, emptyTable); !strings.Contains(report, withSave) || strings.Contains(report, "step a") {
			t.Errorf("got this report, want only a request to save:\n%s", report)
		}
	}
}

func TestFilledFieldIsSavedOnRequest(t *testing.T) {
	t.Parallel()
	type receipt struct {
		Cents  int
		Note   string
		Fee    *int
		Tags   []string
		PaidAt time.Time
	}
	fee := 1
	for _, c := range []codec.Codec{codec.MessagePack(), codec.JSON()} {
		dir := t.TempDir()
		wantReport(t, saveVersion(t, dir, edited(receipt{Tags: []string{}}, idem.WithCodec(c))))
		for i, filled := range []receipt{{Cents: 5}, {Note: "rent"}, {Fee: &fee}, {Tags: []string{"gift"}}, {PaidAt: time.Unix(1, 0)}} {
			build := edited(filled, idem.WithCodec(c))
			wantReport(t, checkVersions(t, dir, build))
			wantReport(t, saveVersion(t, dir, build))
			wantFiles(t, dir, i+2)
		}
	}
}

func TestRandomMapKeyIsNotSavedAgain(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	build := func(p *Process) Call { return returning(map[string]int{"Cents": 5, "id" + rand.Text(): 1})(p) }
	wantReport(t, saveVersion(t, dir, build))
	wantReport(t, saveVersion(t, dir, build))
	wantFiles(t, dir, 1)
}

func TestNewKindOfFaultIsSavedOnRequest(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	wantReport(t, saveVersion(t, dir, running(charging), Without(Crash)))
	wantReport(t, checkVersions(t, dir, running(charging)))
	wantReport(t, saveVersion(t, dir, running(charging)))
	wantFiles(t, dir, 2)
}

func TestKeywordFieldIsSavedButNeverAsksForIt(t *testing.T) {
	t.Parallel()
	type card struct {
		Cents int
		Kind  string `msgpack:"type"`
	}
	type untaggedCard struct {
		Cents int
		Kind  string
	}
	dir := t.TempDir()
	wantReport(t, saveVersion(t, dir, edited(billWithoutFee{500})))
	wantReport(t, checkVersions(t, dir, edited(card{500, "debit"})))
	wantReport(t, saveVersion(t, dir, edited(card{500, "debit"})))
	wantReport(t, checkVersions(t, dir, edited(untaggedCard{500, "debit"})), "was: field receipt.type")
}

func TestNewFieldNeedsASaveEvenIfItsTypeIsAKeyword(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	wantReport(t, saveVersion(t, dir, returning(billWithoutFee{500}, idem.WithTypeName[billWithoutFee]("return"))))
	wantReport(t, checkVersions(t, dir, returning(bill{500, 1}, idem.WithTypeName[bill]("return"))), "field return.Fee")
}
