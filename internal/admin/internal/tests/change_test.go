package tests_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/format/outcome"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

var why = admin.Reason{Who: "ann", Why: "the bank says so"}

func found(t *testing.T, result string) admin.Finding {
	t.Helper()
	f, err := admin.FoundSuccess([]byte(result))
	testenv.Must(t, err)
	return f
}

func TestNextCallGetsWhatAnOperatorHasFoundOut(t *testing.T) {
	t.Parallel()
	type paid struct {
		ID    string    `json:"id"    msgpack:"i"`
		Cents int64     `json:"cents"`
		At    time.Time `json:"at"`
	}
	d, s := memory(t)
	op := stores.Operation(t, "payments", d, idem.AtMostOnce)
	next := func(key string, f admin.Finding) (paid, int, error) {
		run(t, op, key, context.DeadlineExceeded)
		testenv.Must(t, s.Resolve(t.Context(), show(t, s, key), f, why))
		runs := 0
		got, err := idem.Execute(t.Context(), key, func(context.Context) (paid, error) { runs++; return paid{}, nil }, idem.On(op))
		return got, runs, err
	}

	got, runs, err := next("succeeded", found(t, ` {"id":"r-1", "cents":500, "at":"2026-03-01T09:00:00Z"} `))
	if want := (paid{"r-1", 500, time.Date(2026, 3, 1, 9, 0, 0, 0, time.UTC)}); err != nil || runs != 0 || got != want {
		t.Errorf("%+v, %d runs, %v", got, runs, err)
	}
	if r := show(t, s, "succeeded"); r.Status != admin.Succeeded || r.LifeLeft != driver.RetainForever {
		t.Errorf("%+v", r)
	}

	_, runs, err = next("failed", admin.FoundFailure("card declined"))
	if replayed, ok := errors.AsType[*idem.ReplayedError](err); !ok || replayed.Message != "card declined" || runs != 0 {
		t.Errorf("%d runs, %v", runs, err)
	}

	if _, runs, err = next("not run", admin.FoundNotRun()); err != nil || runs != 1 {
		t.Errorf("%d runs, %v", runs, err)
	}

	for _, wrong := range []string{`"r-1"`, `{"id":1}`, `{"identity":"r-1"}`} { // the last one would be decoded as an empty receipt
		if got, runs, err := next(wrong, found(t, wrong)); !errors.Is(err, idem.ErrUnreadable) || runs != 0 || got != (paid{}) {
			t.Errorf("%s: %+v, %d runs, %v", wrong, got, runs, err)
		}
	}
	if err := idem.Do(t.Context(), `"r-1"`, func(context.Context) error { return errDeclined }, idem.On(op)); err != nil {
		t.Error("a call without a result:", err)
	}
	if _, err := admin.FoundSuccess([]byte(`{"id":`)); err == nil {
		t.Error("half a document was accepted")
	}
}

func TestRecordThatHasChangedSinceItWasShownIsNotChanged(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d, s := memory(t)
		p := claim(t, d, "late", driver.ClaimParams{Lease: time.Second, OnLapse: driver.Uncertain, Guarantee: driver.AtMostOnce})
		if err := s.Forget(t.Context(), show(t, s, "late"), why); !errors.Is(err, admin.ErrRunning) {
			t.Error("running:", err)
		}
		time.Sleep(time.Minute)
		shown := show(t, s, "late")
		if shown.Status != admin.Unknown {
			t.Fatal(shown.Status)
		}
		// The process was slow, and not dead. It now stores its outcome, and the fence does not
		// change.
		_, err := d.Complete(t.Context(), driver.CompleteParams{
			Key: p.Key, Token: p.Token, To: driver.StateCompleted, Outcome: outcome.FromOperator([]byte("1")), Retention: time.Hour, Format: 1,
		})
		testenv.Must(t, err)
		if now := show(t, s, "late"); now.Fence != shown.Fence {
			t.Fatal("the fence has changed: this test needs a record whose fence stays the same")
		}
		if err := s.Forget(t.Context(), shown, why); !errors.Is(err, admin.ErrChanged) {
			t.Error("forget:", err)
		}
		if err := s.Resolve(t.Context(), shown, admin.FoundNotRun(), why); !errors.Is(err, admin.ErrChanged) {
			t.Error("resolve:", err)
		}
		now := show(t, s, "late")
		if err := s.Resolve(t.Context(), now, admin.FoundNotRun(), why); !errors.Is(err, admin.ErrNotUnknown) {
			t.Error("resolve a known outcome:", err)
		}
		testenv.Must(t, s.Forget(t.Context(), now, why))
		if err := s.Forget(t.Context(), now, why); !errors.Is(err, admin.ErrNotFound) {
			t.Error("forget again:", err)
		}
	})
}

func TestEachChangeIsInTheAuditLog(t *testing.T) {
	t.Parallel()
	d, _ := memory(t)
	var log bytes.Buffer
	s := admin.New(d, admin.LogTo(slog.New(slog.NewTextHandler(&log, nil))))
	run(t, stores.Operation(t, "payments", d, idem.AtMostOnce), "pay-42", context.DeadlineExceeded)
	seen := show(t, s, "pay-42")
	shown := admin.Record{Stored: seen.Stored, Fence: seen.Fence, Status: seen.Status} // what a web page sends back
	if err := s.Forget(t.Context(), shown, admin.Reason{Who: "ann", Why: " "}); err == nil || log.Len() > 0 {
		t.Error("a record was changed without a reason")
	}
	testenv.Must(t, s.Resolve(t.Context(), shown, admin.FoundFailure("declined"), why))
	if err := s.Forget(t.Context(), shown, why); err == nil {
		t.Fatal("the record has changed")
	}
	made, refused, _ := strings.Cut(log.String(), "\n")
	for _, part := range []string{
		"level=INFO", `action="resolve as failed"`, "who=ann", `why="the bank says so"`, "operation=payments", "key=pay-42", "status=unknown",
	} {
		if !strings.Contains(made, part) {
			t.Errorf("%s\n\thas no %s", made, part)
		}
	}
	if !strings.Contains(refused, "level=WARN") || !strings.Contains(refused, "action=forget") || !strings.Contains(refused, "the record changed") {
		t.Error(refused)
	}
}

func TestPurgeDeletesExpiredRecords(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d, s := memory(t)
		run(t, stores.Operation(t, "payments", d, idem.AtLeastOnce, idem.WithRetention(time.Minute)), "old", nil)
		run(t, stores.Operation(t, "payments", d, idem.AtMostOnce), "kept", nil)
		time.Sleep(time.Hour)
		told := 0
		n, err := s.Purge(t.Context(), func(deleted int) { told += deleted })
		if err != nil || n.Purged != 1 || told != 1 || show(t, s, "kept").Status != admin.Succeeded {
			t.Errorf("%d deleted, %d told, %v", n.Purged, told, err)
		}
	})
}

func TestMemoryStoreUpholdsItsGuarantees(t *testing.T) {
	t.Parallel()
	d, s := memory(t)
	h, err := s.Examine(t.Context())
	testenv.Must(t, err)
	if !h.Fit() || len(h.Guarantees) == 0 || h.ClockAhead.Abs() > time.Hour {
		t.Errorf("%+v", h)
	}
	if page, err := s.List(t.Context(), admin.ListParams{}); err != nil || len(page.Records) > 0 {
		t.Errorf("%T has kept %+v, %v", d, page.Records, err)
	}
}
