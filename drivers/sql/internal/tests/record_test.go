package tests_test

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestCorruptRecordIsNotChanged(t *testing.T) {
	t.Parallel()
	s := setup(t)
	for what, damage := range map[string]string{
		"no lease end":  "lease_end = NULL",
		"no state":      "state = 77",
		"no outcome":    "state = 2, ended_at = 1",
		"no end":        "state = 5, ended_at = NULL",
		"no on_lapse":   "on_lapse = 0",
		"a short token": "token = x'01'",
		"state Expired": "state = 4, ended_at = 1",
	} {
		p := claimOf(what)
		p.Lease = time.Millisecond
		s.mustClaim(p, driver.DecisionClaimed)
		s.db.MustExec("UPDATE idem_records SET "+damage+" WHERE id = ?", []byte(what))
		dump := s.dump(what)
		time.Sleep(3 * time.Millisecond)
		if _, err := s.Claim(t.Context(), claimOf(what)); !errors.Is(err, driver.ErrCorrupt) {
			t.Errorf("%s: Claim returned %v", what, err)
		}
		if _, err := s.transact(t.Context(), claimOf(what), effect(what)); !errors.Is(err, driver.ErrCorrupt) {
			t.Errorf("%s: Transact returned %v", what, err)
		}
		if _, err := s.Inspect(t.Context(), driver.InspectParams{Key: key(what)}); !errors.Is(err, driver.ErrCorrupt) {
			t.Errorf("%s: Inspect returned %v", what, err)
		}
		if now := s.dump(what); now != dump {
			t.Errorf("%s: the record was\n%s\nand is now\n%s", what, dump, now)
		}
	}
	res, err := s.List(t.Context(), driver.ListParams{Limit: 100})
	if err != nil || len(res.Records) != 7 {
		t.Errorf("List returned %d of 7 corrupt records, %v", len(res.Records), err)
	}
}

func (b *testStore) dump(id string) string {
	b.t.Helper()
	row := map[string]any{}
	testenv.Must(b.t, b.db.QueryRowx("SELECT * FROM idem_records WHERE id = ?", []byte(id)).MapScan(row)) //nolint:unqueryvet // all columns
	return fmt.Sprint(row)
}

func TestRecordOfANewerVersionIsNotChanged(t *testing.T) {
	t.Parallel()
	s := setup(t)
	p := claimOf("x")
	p.Lease = time.Millisecond
	claimed := s.mustClaim(p, driver.DecisionClaimed)
	s.db.MustExec("UPDATE idem_records SET format = 2, state = 9")
	dump := s.dump("x")
	time.Sleep(3 * time.Millisecond)
	newer := func(what string, err error) {
		t.Helper()
		if !errors.Is(err, driver.ErrNewerFormat) {
			t.Errorf("%s returned %v, want ErrNewerFormat", what, err)
		}
	}
	_, err := s.Claim(t.Context(), claimOf("x"))
	newer("Claim", err)
	_, err = s.transact(t.Context(), claimOf("x"), effect("x"))
	newer("Transact", err)
	_, err = s.Complete(t.Context(), completionOf(p, "x"))
	newer("Complete", err)
	_, err = s.Resolve(t.Context(), driver.ResolveParams{
		Key: p.Key, Fence: claimed.Fence, Action: driver.ResolveForget, Format: 1,
	})
	newer("Resolve", err)
	if now := s.dump("x"); now != dump {
		t.Errorf("the record was\n%s\nand is now\n%s", dump, now)
	}
	s.db.MustExec("UPDATE idem_records SET state = 1") // still claimed with the same token
	dump = s.dump("x")
	_, err = s.Complete(t.Context(), completionOf(p, "x"))
	newer("Complete", err)
	if now := s.dump("x"); now != dump {
		t.Errorf("the record was\n%s\nand is now\n%s", dump, now)
	}
}
func TestOutcomesAreReturnedUnchanged(t *testing.T) {
	t.Parallel()
	s := setup(t)
	big := make([]byte, 17<<20)
	_, _ = rand.Read(big)
	all := make([]byte, 256)
	for i := range all {
		all[i] = byte(i)
	}
	for name, outcome := range map[string][]byte{"every byte": all, "64 KiB + 1": big[:64<<10+1], "17 MiB": big} {
		for _, inTransaction := range []bool{false, true} {
			p := claimOf(fmt.Sprint(name, inTransaction))
			if inTransaction {
				_, err := s.Transact(t.Context(), driver.TransactParams{Claim: p}, completeWith(p, outcome))
				testenv.Must(t, err)
			} else {
				s.mustClaim(p, driver.DecisionClaimed)
				s.mustComplete(p, string(outcome))
			}
			p.Token = stores.NewToken()
			if res := s.mustClaim(p, driver.DecisionCompleted); !bytes.Equal(res.Outcome, outcome) {
				t.Errorf("%s: another outcome of %d bytes was returned", name, len(res.Outcome))
			}
		}
	}
}
func TestKeysAreComparedByteByByte(t *testing.T) {
	t.Parallel()
	s := setup(t)
	keys := []string{"Abc", "abc", "abc ", "\u00e1bc", "a\u0301bc", "a\x00b", "a\x00", "a", "\xff\xfe", "1", "1.0", "x'61'"}
	for _, k := range keys {
		s.mustClaim(claimOf(k), driver.DecisionClaimed)
	}
	for _, k := range keys {
		s.mustClaim(claimOf(k), driver.DecisionInFlight)
	}
	if n := s.rows(); n != len(keys) {
		t.Errorf("%d records for %d keys", n, len(keys))
	}
	res, err := s.List(t.Context(), driver.ListParams{Scope: "payments", Limit: 100})
	testenv.Must(t, err)
	got := map[string]bool{}
	for _, r := range res.Records {
		got[r.Key.ID] = true
	}
	for _, k := range keys {
		if !got[k] {
			t.Errorf("List did not return %q", k)
		}
	}
}

func TestListReturnsEveryRecord(t *testing.T) {
	t.Parallel()
	s := setup(t)
	for i := range 25 {
		p := claimOf(strconv.Itoa(i))
		p.Key.Scope = []string{"a", "a:", "b"}[i%3]
		s.mustClaim(p, driver.DecisionClaimed)
		if i%2 == 0 {
			s.mustComplete(p, "x")
		}
	}
	count := func(p driver.ListParams) int {
		seen := map[driver.Key]int{}
		for {
			res, err := s.List(t.Context(), p)
			testenv.Must(t, err)
			for _, r := range res.Records {
				seen[r.Key]++
			}
			if len(res.Records) > p.Limit {
				t.Errorf("a page with a limit of %d has %d records", p.Limit, len(res.Records))
			}
			if p.After = res.Next; p.After == "" {
				return len(seen)
			}
		}
	}
	for _, c := range []struct {
		p    driver.ListParams
		want int
	}{
		{driver.ListParams{Limit: 4}, 25},
		{driver.ListParams{Limit: 5}, 25},
		{driver.ListParams{Limit: 100}, 25},
		{driver.ListParams{Limit: 2, Scope: "a"}, 9},
		{driver.ListParams{Limit: 3, Scope: "none"}, 0},
		{driver.ListParams{Limit: 3, State: driver.StateCompleted}, 13},
		{driver.ListParams{Limit: 3, State: driver.StateUncertain}, 0},
	} {
		if n := count(c.p); n != c.want {
			t.Errorf("List with %+v returned %d records, want %d", c.p, n, c.want)
		}
	}
	for _, after := range []string{"x", "3:a", "-1:a:b", "99999999999999999999:a:b"} {
		if _, err := s.List(t.Context(), driver.ListParams{Limit: 1, After: after}); !errors.Is(err, driver.ErrInvalid) {
			t.Errorf("List with After %q returned %v, want ErrInvalid", after, err)
		}
	}
}

func TestListShowsOnlyTheKeyFenceAndFormatOfACorruptRecord(t *testing.T) {
	t.Parallel()
	b, p := setup(t), claimOf("order")
	want := driver.Record{Key: p.Key, Fence: b.mustClaim(p, driver.DecisionClaimed).Fence, Format: 1}
	b.db.MustExec("UPDATE idem_records SET on_lapse = 99")
	if page, err := b.List(t.Context(), driver.ListParams{Limit: 10}); err != nil || len(page.Records) != 1 || !sameRecord(page.Records[0], want) {
		t.Errorf("got %+v and %v, want %+v", page.Records, err, want)
	}
}

func TestRenewalOfACorruptRecordIsNotTakenForALostClaim(t *testing.T) {
	t.Parallel()
	b, p := setup(t), claimOf("order")
	b.mustClaim(p, driver.DecisionClaimed)
	b.db.MustExec("UPDATE idem_records SET state = 99")
	if _, err := b.Renew(t.Context(), renewalOf(p, time.Hour)); !errors.Is(err, driver.ErrCorrupt) {
		t.Errorf("got %v, want ErrCorrupt", err)
	}
}
