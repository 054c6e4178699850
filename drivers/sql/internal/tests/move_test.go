package tests_test

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/protocol/steprecord"
	"github.com/idem-go/idem/internal/testenv"
)

// paymentEntries returns a call and its finished step, as an export shows them.
func paymentEntries(scope, id string, state driver.State, at time.Time) []driver.Entry {
	call := driver.Entry{
		Key: driver.Key{Scope: scope, ID: id}, State: state, Guarantee: driver.AtLeastOnce, OnLapse: driver.TakeOver, Token: driver.Token{1},
		Fence: at.UnixMicro(), Generation: at.UnixMicro(), Attempt: 1, Format: 1, Owner: "a\tprocess\n\\N", Payload: []byte("\x00\\.\n"),
		ClaimedAt: at, End: at, Retention: 100 * time.Hour,
	}
	step := call
	step.Key, step.State = steprecord.Key(call.Key, call.Generation, "6:charge,"), driver.StateCompleted
	step.Step = &driver.StepOf{Key: call.Key, Generation: call.Generation, Name: "charge"}
	call.HasSteps = state != driver.StateCompleted
	return []driver.Entry{call, step}
}

func anHourAgo() time.Time { return time.Now().Add(-time.Hour).Truncate(time.Second).UTC() }

func (b *testStore) mustImport(entries []driver.Entry) {
	b.t.Helper()
	testenv.Must(b.t, b.Import(b.t.Context(), driver.ImportParams{Entries: entries, LikelyNew: true}))
}

func (b *testStore) wantExport(keySpace string, since time.Time, entries []driver.Entry) {
	b.t.Helper()
	want := map[driver.Key]driver.Entry{}
	for _, e := range entries {
		want[e.Key] = e
	}
	testenv.Must(b.t, b.Export(b.t.Context(), driver.ExportParams{KeySpace: keySpace, Since: since, Yield: func(e driver.Entry) error {
		if !reflect.DeepEqual(e, want[e.Key]) {
			return fmt.Errorf("got %+v, want %+v", e, want[e.Key])
		}
		delete(want, e.Key)
		return nil
	}}))
	if len(want) > 0 {
		b.t.Fatalf("the export of %q lacks %d entries, such as %v", keySpace, len(want), slices.Collect(maps.Keys(want))[0])
	}
}

func TestExportReadsEveryPageOfItsKeySpaceAndNoOther(t *testing.T) {
	t.Parallel()
	everywhere(t, func(t *testing.T, b *testStore) {
		t.Helper()
		at, entries := anHourAgo(), map[string][]driver.Entry{}
		for space, scopes := range map[string][]string{
			"pay": {"pay", "3:pay,1:a,", "3:pay,20:" + strings.Repeat("b", 20) + ",", "3:pay,100:" + strings.Repeat("c", 100) + ","},
			"pa":  {"pa", "2:pa,2:aa,"}, "pay2": {"pay2", "4:pay2,1:a,"}, "paz": {"paz", "3:paz,1:a,"}, "7": {"1:7,", "1:7,1:a,"},
		} {
			for _, scope := range scopes {
				for i := range 20 {
					entries[space] = append(entries[space], paymentEntries(scope, strconv.Itoa(i), driver.StateCompleted, at)...)
				}
			}
			b.mustImport(entries[space])
		}
		for space, want := range entries {
			b.wantExport(space, time.Time{}, want)
			b.wantExport(space, at, want)
			b.wantExport(space, at.Add(time.Second), nil)
		}
	})
}

func TestExportOfRecentEntriesMissesNoneBetweenItsStatements(t *testing.T) {
	t.Parallel()
	b, at := setup(t), anHourAgo()
	_, err := b.db.ExecContext(t.Context(), `WITH RECURSIVE n (i) AS (SELECT 100000 UNION ALL SELECT i + 1 FROM n WHERE i < 150100)
		INSERT INTO idem_records (scope, id, format, state, guarantee, on_lapse, token, fence, generation, attempt, took_over, claimed_at, ended_at)
		SELECT CAST('pay' AS BLOB), CAST(i AS BLOB), 1, 2, 1, 1, x'00', 1, 1, 1, 0, 1, 1 FROM n`)
	testenv.Must(t, err)
	var recent []driver.Entry
	for id := 149_995; id < 150_005; id++ { // a statement examines 50,000 rows
		recent = append(recent, paymentEntries("pay", strconv.Itoa(id), driver.StateCompleted, at)[0])
	}
	b.mustImport(recent)
	b.wantExport("pay", at, recent)
}

func TestExportOfLargeOutcomesMissesNone(t *testing.T) {
	t.Parallel()
	b := setup(t)
	var entries []driver.Entry
	for i := range 7 {
		call := paymentEntries("pay", strconv.Itoa(i), driver.StateCompleted, anHourAgo())[0]
		call.Payload = make([]byte, 3<<19)
		entries = append(entries, call)
	}
	b.mustImport(entries)
	b.wantExport("pay", time.Time{}, entries)
	b.wantExport("pay", time.Unix(1, 0), entries)
}

func TestExportOfRecentEntriesStillFindsOlderLinks(t *testing.T) {
	t.Parallel()
	everywhere(t, func(t *testing.T, b *testStore) {
		t.Helper()
		at := anHourAgo()
		pending := paymentEntries("pay", "pending", driver.StateReleased, at.Add(-time.Hour))
		b.mustImport(pending)
		b.wantExport("pay", at, pending[:1])

		late := paymentEntries("pay", "late", driver.StateCompleted, at)
		b.mustImport(late)
		_, err := b.db.ExecContext(t.Context(), b.db.Rebind("UPDATE "+b.recordTable()+" SET ended_at = 1 WHERE scope = ?"), []byte("0:,0:,"))
		testenv.Must(t, err)
		b.wantExport("pay", at, append(late, pending[0]))
	})
}

func TestExportKnowsWhichOfManyUnfinishedCallsHaveSteps(t *testing.T) {
	t.Parallel()
	b, at := setup(t), anHourAgo()
	var all, calls []driver.Entry
	for i := range 2100 { // more than it asks about one by one
		entries := paymentEntries("pay", strconv.Itoa(i), driver.StateReleased, at)
		if entries[0].HasSteps = i%10 == 0; !entries[0].HasSteps {
			entries = entries[:1]
		}
		all, calls = append(all, entries...), append(calls, entries[0])
	}
	b.mustImport(all)
	b.wantExport("pay", time.Now(), calls)
}

func (b *testStore) recordTable() string {
	if b.table == "" {
		return "idem_records"
	}
	return b.table
}

func TestImportReplacesRecordsThatSeemedNew(t *testing.T) {
	t.Parallel()
	for name, s := range servers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, at := s.open(t), anHourAgo()
			b.mustImport(paymentEntries("pay", "1", driver.StateReleased, at))
			entries := slices.Concat(paymentEntries("pay", "1", driver.StateCompleted, at), paymentEntries("pay", "2", driver.StateCompleted, at))
			b.mustImport(entries)
			s.openWithOneConn(t, b).wantExport("pay", at, entries)
		})
	}
}

// Any failure of COPY only makes an import slower, so this table refuses the other way.
func TestImportUsesCopyWithBothPostgreSQLClients(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"postgres", "postgres/pgx", "postgres/unprepared", "postgres/unprepared pq"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := servers[name].open(t)
			_, err := b.db.ExecContext(t.Context(), "ALTER TABLE "+b.table+" ADD CHECK (current_query() LIKE 'COPY %')")
			testenv.Must(t, err)
			entries := paymentEntries("pay", "1", driver.StateCompleted, anHourAgo())
			b.mustImport(entries)
			b.wantExport("pay", time.Time{}, entries)
		})
	}
}

func TestImportOfAForgottenStepDeletesItsLink(t *testing.T) {
	t.Parallel()
	everywhere(t, func(t *testing.T, b *testStore) {
		t.Helper()
		step := paymentEntries("pay", "1", driver.StateCompleted, anHourAgo())[1]
		b.mustImport([]driver.Entry{step})
		step.State, step.Retention, step.Payload, step.Step = driver.StateReleased, 0, nil, nil
		b.mustImport([]driver.Entry{step})
		var withContent int
		testenv.Must(t, b.db.Get(&withContent, "SELECT count(outcome) FROM "+b.recordTable()))
		if withContent != 0 {
			t.Errorf("%d rows still name the key", withContent)
		}
	})
}

func (b *testStore) awaitCommits(timeout time.Duration) error {
	return b.AwaitCommits(b.t.Context(), driver.AwaitCommitsParams{KeySpace: "pay", Timeout: timeout})
}

func TestAwaitCommitsNoticesAnOpenTransaction(t *testing.T) {
	t.Parallel()
	for name, call := range map[string]func(b *testStore, inTx func()) error{
		"ExactlyOnce": func(b *testStore, inTx func()) error {
			op, err := idem.New("pay", b.Store, idem.ExactlyOnce)
			testenv.Must(b.t, err)
			return idem.Do(b.t.Context(), "1", func(ctx context.Context) error {
				defer inTx()
				tx, _ := idemsql.Tx(ctx)
				_, err := tx.ExecContext(ctx, "INSERT INTO "+strings.TrimPrefix(b.table+"_effects", "_")+" (id) VALUES ('1')")
				return err
			}, idem.On(op))
		},
		"Enlist": func(b *testStore, inTx func()) error {
			op, err := idem.New("pay", b.Store, idem.AtLeastOnce, idem.WithOwnTransaction())
			testenv.Must(b.t, err)
			return idem.Do(b.t.Context(), "1", func(ctx context.Context) error {
				tx, err := b.db.BeginTx(ctx, nil)
				testenv.Must(b.t, err)
				defer tx.Rollback() //nolint:errcheck // it fails after the commit
				if _, err := b.Enlist(ctx, tx); err != nil {
					return err
				}
				inTx()
				return tx.Commit()
			}, idem.On(op))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			everywhere(t, func(t *testing.T, b *testStore) {
				t.Helper()
				mover := b.anotherProcess()
				testenv.Must(t, mover.awaitCommits(time.Minute))
				var whileOpen error
				testenv.Must(t, call(b, func() { whileOpen = mover.awaitCommits(500 * time.Millisecond) }))
				if whileOpen == nil {
					t.Error("AwaitCommits returned while the transaction was open")
				}
				testenv.Must(t, mover.awaitCommits(time.Minute))
			})
		})
	}
}

// anotherProcess returns a store that doesn't share SQLite's lock in this process.
func (b *testStore) anotherProcess() *testStore {
	if b.table == "" {
		return setupAt(b.t, b.path)
	}
	return b
}

// The client escapes every zero byte, which would double this outcome.
func TestOutcomeThatAlmostFillsAPacketIsImportedWithInterpolateParams(t *testing.T) {
	t.Parallel()
	s := servers["mariadb"]
	s.params = "&interpolateParams=true"
	b := s.open(t)
	var packet int
	testenv.Must(t, b.db.Get(&packet, "SELECT @@max_allowed_packet"))
	large := paymentEntries("payments", "export", driver.StateCompleted, anHourAgo())[0]
	large.Payload = make([]byte, packet*6/10)

	b.mustImport([]driver.Entry{large})
	if got, err := b.Inspect(t.Context(), driver.InspectParams{Key: large.Key}); err != nil || len(got.Record.Outcome) != len(large.Payload) {
		t.Errorf("got %d bytes and %v, want %d", len(got.Record.Outcome), err, len(large.Payload))
	}
}
