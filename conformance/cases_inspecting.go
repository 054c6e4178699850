package conformance

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/idem-go/idem/driver"
)

var inspectingCases = []testCase{
	{
		"inspecting/shows-the-record-as-it-is-now",
		"Inspect finds nothing before a key's first claim, and afterward reports whether the record is claimed, completed, released, or " +
			"uncertain, along with stored details such as its Fence, Attempt, times, and any outcome.",
		needs{declaresLeases, isInspector}, inspectShowsCurrentRecord,
	},
	{
		"inspecting/shows-lapses",
		"Once a lease expires, Inspect reports zero LeaseLeft, with StateClaimed if the claim's OnLapse was TakeOver, or with " +
			"StateUncertain, CompletedAt, and LifeLeft if it was Uncertain.",
		needs{isInspector, declaresAtLeastOnce, declaresAtMostOnce}, inspectShowsExpiredLeases,
	},
	{
		"inspecting/shows-expiry",
		"Once an outcome expires, Inspect finds no record, except during a Tombstone period, when it returns StateExpired with " +
			"CompletedAt and LifeLeft but no outcome.",
		needs{declaresLeases, isInspector}, inspectShowsExpiredRetention,
	},
	{
		"inspecting/changes-nothing",
		"Inspect doesn't change the record that it reads.",
		needs{declaresLeases, isInspector}, inspectChangesNothing,
	},
	{
		"inspecting/lists-every-record",
		"Paging through List returns exactly the records in ListParams.Scope (or in all scopes if it's empty), at most Limit per page, " +
			"while a ListParams.KeySpace filter may return extra records but never omits a matching one.",
		needs{declaresLeases, isLister}, listsEveryRecord,
	},
	{
		"inspecting/lists-by-state",
		"List returns exactly the records in ListParams.State, or in every state if it's unset, counting an expired AtMostOnce lease as " +
			"uncertain, and with SkipCompleted it may omit completed records but no others.",
		needs{declaresLeases, isLister}, listsByState,
	},
	{
		"inspecting/lists-by-id",
		"With ListParams.ID or IDPart, List may return extra records, but never omits one whose ID has or contains those bytes, " +
			"whatever its scope and state.",
		needs{declaresLeases, isLister}, listsByID,
	},
	{
		"inspecting/lists-unfinished-keys",
		"With ListParams.Unfinished, List may return extra records, but never omits one that has an Input and isn't uncertain, whether " +
			"it's running, due, or postponed.",
		needs{declaresAtLeastOnce, isResumer, isLister}, listsUnfinishedKeys,
	},
	{
		"inspecting/skips-only-steps-of-calls",
		"With ListParams.SkipSteps, List may omit the steps of calls, but not a job's steps or any record whose scope only resembles a step's.",
		needs{declaresLeases, isLister}, listSkipsOnlyStepsOfCalls,
	},
	{
		"inspecting/limit-is-above-zero",
		"List returns ErrInvalid if Limit is less than 1.",
		needs{isLister}, listLimitIsChecked,
	},
}

func (s *suite) inspect(k driver.Key) driver.InspectResult {
	i, _ := driver.As[driver.Inspector](s.d)
	res, err := i.Inspect(s.ctx, driver.InspectParams{Key: k})
	if err != nil {
		s.Fatalf("Inspect returned %v", err)
	}
	return res
}

// wantState inspects p's key and checks its record's state.
func (s *suite) wantState(p driver.ClaimParams, want driver.State) driver.Record {
	res := s.inspect(p.Key)
	if !res.Found || res.Record.State != want {
		s.Fatalf("Inspect returned found %v, %v; want %v", res.Found, res.Record.State, want)
	}
	return res.Record
}

func inspectShowsCurrentRecord(s *suite) {
	p := s.claimParams()
	p.Fingerprint = fingerprint("mine")
	if s.inspect(p.Key).Found {
		s.Errorf("there is a record before the first claim")
	}
	won := s.wantGranted(p)
	r := s.wantState(p, driver.StateClaimed)
	s.wantPositiveAtMost("LeaseLeft", r.LeaseLeft, longDuration)
	s.wantRecordOfClaim(r, p, won)

	done := s.complete(completeParams(p))
	r = s.wantState(p, driver.StateCompleted)
	s.wantRecordOfClaim(r, p, won)
	s.wantPositiveAtMost("LifeLeft", r.LifeLeft, longDuration)
	s.wantSameTime("CompletedAt", r.CompletedAt, done.CompletedAt)
	if !bytes.Equal(r.Outcome, testOutcome) {
		s.Errorf("the outcome is %q, want %q", r.Outcome, testOutcome)
	}

	p.Key = key("released")
	won = s.wantGranted(p)
	s.release(p)
	if r = s.wantState(p, driver.StateReleased); r.Fence != won.Fence || r.Generation != won.Generation || r.Attempt != 1 {
		s.Errorf("the released record is %+v, the claim was %+v", r, won)
	}

	p.Key = key("uncertain")
	won = s.wantGranted(p)
	s.complete(uncertainCompleteParams(p))
	r = s.wantState(p, driver.StateUncertain)
	s.wantRecordOfClaim(r, p, won)
	if r.LifeLeft != driver.RetainForever || len(r.Outcome) != 0 {
		s.Errorf("LifeLeft %v, outcome %q; want RetainForever, none", r.LifeLeft, r.Outcome)
	}
}

// wantRecordOfClaim checks that the record contains what the claim stored.
func (s *suite) wantRecordOfClaim(r driver.Record, p driver.ClaimParams, won driver.ClaimResult) {
	got := driver.Record{
		Key: r.Key, Guarantee: r.Guarantee, OnLapse: r.OnLapse, Fence: r.Fence, Generation: r.Generation,
		Attempt: r.Attempt, Fingerprint: r.Fingerprint, Format: r.Format,
	}
	want := driver.Record{
		Key: p.Key, Guarantee: p.Guarantee, OnLapse: p.OnLapse, Fence: won.Fence, Generation: won.Generation,
		Attempt: won.Attempt, Fingerprint: p.Fingerprint, Format: p.Format,
	}
	if !reflect.DeepEqual(got, want) {
		s.Errorf("the record is %+v, want %+v", got, want)
	}
	s.wantSameTime("ClaimedAt", r.ClaimedAt, won.ClaimedAt)
}

func inspectShowsExpiredLeases(s *suite) {
	p := atLeastOnceClaim(time.Millisecond)
	s.wantGranted(p)
	g := atMostOnceClaim(time.Millisecond)
	g.Key = key("at-most-once")
	s.wantGranted(g)
	s.waitForExpiry(p.Lease)
	if r := s.wantState(p, driver.StateClaimed); r.LeaseLeft != 0 {
		s.Errorf("LeaseLeft is %v after the lease has expired, want 0", r.LeaseLeft)
	}
	if r := s.wantState(g, driver.StateUncertain); r.LeaseLeft != 0 || r.LifeLeft != driver.RetainForever || r.CompletedAt.IsZero() {
		s.Errorf("after the lease of an AtMostOnce claim: LeaseLeft %v, LifeLeft %v, CompletedAt %v; want 0, RetainForever, the end of the lease",
			r.LeaseLeft, r.LifeLeft, r.CompletedAt)
	}
}

func inspectShowsExpiredRetention(s *suite) {
	if declaresTombstone.isMet(s) {
		p := s.makeExpiredKey(longDuration)
		r := s.wantState(p, driver.StateExpired)
		s.wantPositiveAtMost("LifeLeft", r.LifeLeft, longDuration)
		if len(r.Outcome) != 0 || r.CompletedAt.IsZero() {
			s.Errorf("outcome %q, CompletedAt %v; want no outcome and a nonzero time", r.Outcome, r.CompletedAt)
		}
	}
	p := s.claimParams()
	p.Key = key("gone")
	s.wantGranted(p)
	c := completeParams(p)
	c.Retention = time.Millisecond
	s.complete(c)
	s.waitForExpiry(c.Retention)
	if res := s.inspect(p.Key); res.Found {
		s.Errorf("Inspect still returns an expired record, in %v", res.Record.State)
	}
}

func inspectChangesNothing(s *suite) {
	p := s.claimParams()
	s.wantGranted(p)
	s.wantRecordUnchanged(p, func() { s.inspect(p.Key) })
	s.complete(completeParams(p))
	s.wantRecordUnchanged(p, func() { s.inspect(p.Key) })
}

// listStates returns the states of all records, by key.
func (s *suite) listStates(p driver.ListParams) map[driver.Key]driver.State {
	states := make(map[driver.Key]driver.State)
	for k, r := range s.listRecords(p) {
		states[k] = r.State
	}
	return states
}

// listRecords pages through List and returns the records by key. It checks that no page exceeds
// Limit.
func (s *suite) listRecords(p driver.ListParams) map[driver.Key]driver.Record {
	l, _ := driver.As[driver.Lister](s.d)
	all := make(map[driver.Key]driver.Record)
	const maxPages = 1000
	for range maxPages {
		res, err := l.List(s.ctx, p)
		if err != nil {
			s.Fatalf("List returned %v", err)
		}
		if len(res.Records) > p.Limit {
			s.Errorf("a page has %d records, the limit is %d", len(res.Records), p.Limit)
		}
		for _, r := range res.Records {
			all[r.Key] = r
		}
		if res.Next == "" {
			return all
		}
		p.After = res.Next
	}
	s.Fatalf("List did not reach the last page after %d pages", maxPages)
	return nil
}

func listsEveryRecord(s *suite) {
	want := map[string]map[driver.Key]driver.State{"": {}, "a": {}, "a:": {}, "b\x00": {}}
	for scope := range want {
		if scope == "" {
			continue
		}
		for i := range 5 {
			p := s.claimParams()
			p.Key = driver.Key{Scope: scope, ID: fmt.Sprint("ID:\x00", i)}
			s.wantGranted(p)
			want[scope][p.Key] = driver.StateClaimed
			want[""][p.Key] = driver.StateClaimed
		}
	}
	for scope, records := range want {
		for _, limit := range []int{1, 5, 1000} {
			if got := s.listStates(driver.ListParams{Scope: scope, Limit: limit}); !reflect.DeepEqual(got, records) {
				s.Errorf("scope %q, limit %d: %d records %v, want %d", scope, limit, len(got), got, len(records))
			}
		}
	}
	for _, keySpace := range []string{"pay", `p[a]y*?%_\'`, "páy:\x00\xff"} {
		listsKeySpace(s, keySpace)
	}
	s.wantAwkwardKeysListed()
}

func listsKeySpace(s *suite, keySpace string) {
	nested := fmt.Sprintf("%d:%s,", len(keySpace), keySpace)
	var want []driver.Key
	for _, scope := range []string{nested + "1:a,", nested + "1:b,", keySpace} {
		p := s.claimParams()
		p.Key = driver.Key{Scope: scope, ID: "ID"}
		s.wantGranted(p)
		want = append(want, p.Key)
	}
	got := s.listStates(driver.ListParams{KeySpace: keySpace, Limit: 2})
	for _, k := range want {
		if got[k] != driver.StateClaimed {
			s.Errorf("List with the key space %q returned %v, want also %v", keySpace, got, k)
		}
	}
}

func listsByState(s *suite) {
	want := make(map[driver.Key]driver.State)
	for state, end := range inKeyOrder(map[driver.State]func(p driver.ClaimParams){
		driver.StateClaimed:   func(driver.ClaimParams) {},
		driver.StateCompleted: func(p driver.ClaimParams) { s.complete(completeParams(p)) },
		driver.StateUncertain: func(p driver.ClaimParams) { s.complete(uncertainCompleteParams(p)) },
		driver.StateReleased:  s.release,
	}) {
		for i := range 3 {
			p := s.claimParams()
			p.Key = key(fmt.Sprint(state, i))
			s.wantGranted(p)
			end(p)
			want[p.Key] = state
		}
	}
	if declaresAtMostOnce.isMet(s) {
		g := atMostOnceClaim(time.Millisecond)
		g.Key = key("expired at-most-once")
		s.wantGranted(g)
		s.waitForExpiry(g.Lease)
		want[g.Key] = driver.StateUncertain
	}
	for state := driver.StateClaimed; state <= driver.StateReleased; state++ {
		some := make(map[driver.Key]driver.State)
		for k, st := range want {
			if st == state {
				some[k] = st
			}
		}
		if got := s.listStates(driver.ListParams{State: state, Limit: 2}); !reflect.DeepEqual(got, some) {
			s.Errorf("List with %v returned %v, want %v", state, got, some)
		}
	}
	if got := s.listStates(driver.ListParams{Limit: 2}); !reflect.DeepEqual(got, want) {
		s.Errorf("List returned %v, want %v", got, want)
	}

	got := s.listStates(driver.ListParams{SkipCompleted: true, Limit: 2})
	for k, state := range want {
		if state != driver.StateCompleted && got[k] != state {
			s.Errorf("List with SkipCompleted returned %v, want also %v in %v", got, k, state)
		}
	}

	got = s.listStates(driver.ListParams{State: driver.StateUncertain, SkipCompleted: true, Limit: 2})
	for k, state := range want {
		if state == driver.StateUncertain && got[k] != state {
			s.Errorf("List with SkipCompleted and %v returned %v, want also %v", state, got, k)
		}
	}
}

func listsUnfinishedKeys(s *suite) {
	const keysOfEachKind = 7 // so that some share a page, or a part of a driver's index
	var want []driver.Key
	for i := range keysOfEachKind {
		running := resumableClaim(fmt.Sprint("running ", i), time.Hour)
		released := resumableClaim(fmt.Sprint("released ", i), time.Hour)
		lapsed := resumableClaim(fmt.Sprint("lapsed ", i), time.Millisecond)
		lapsed.Key.Scope += " of another function"
		for _, p := range []driver.ClaimParams{running, released, lapsed} {
			s.wantGranted(p)
			want = append(want, p.Key)
		}
		s.releaseWithUnfinished(released, true)
	}
	s.waitForExpiry(time.Millisecond)
	resumer, _ := driver.As[driver.Resumer](s.d)
	for _, k := range s.listUnfinished() {
		p := driver.PostponeParams{Key: k.Key, Fence: k.Fence, For: time.Hour, Format: k.Format}
		if _, err := resumer.Postpone(s.ctx, p); err != nil {
			s.Fatalf("Postpone returned %v", err)
		}
	}

	for _, limit := range []int{1, 100} {
		s.wantListed("Unfinished", driver.ListParams{Unfinished: true, Limit: limit}, want)
	}
}

func listSkipsOnlyStepsOfCalls(s *suite) {
	const steps = "3:pay,0:,"
	var want []driver.Key
	for _, scope := range []string{"3:pay,", steps, steps + "\x00", "3:pay,4:a,0:,", "3:pay,4:mail,10:idem.Later,0:,", "pay", "pay,0:,"} {
		for i := range 3 {
			p := s.claimParams()
			p.Key = driver.Key{Scope: scope, ID: fmt.Sprint("key ", i)}
			s.wantGranted(p)
			if scope != steps {
				want = append(want, p.Key)
			}
		}
	}
	s.wantListed("SkipSteps", driver.ListParams{SkipSteps: true, Limit: 2}, want)
}

// wantListed checks that a filter, which a driver may ignore, leaves out none of the keys.
func (s *suite) wantListed(filter string, p driver.ListParams, want []driver.Key) {
	got := s.listStates(p)
	for _, k := range want {
		if _, found := got[k]; !found {
			s.Errorf("List with %s and a Limit of %d returned %v, want also %v", filter, p.Limit, got, k)
		}
	}
}

func listsByID(s *suite) {
	// The IDs have characters that patterns treat specially, and bytes that aren't text. They're
	// among enough others that a driver with small pages finds nothing on some.
	wanted := []string{"k", "k\x00", "K", "order-k-1", `%_\.*[k`, "\xff\x00é"}
	ids := slices.Clone(wanted)
	for i := range 12 {
		ids = append(ids, fmt.Sprint("filler ", i))
	}
	var stored []driver.Key
	for i, scope := range []string{"a", "b"} {
		for _, id := range ids {
			p := s.claimParams()
			p.Key = driver.Key{Scope: scope, ID: id}
			s.wantGranted(p)
			if i == 0 {
				s.complete(completeParams(p))
			}
			stored = append(stored, p.Key)
		}
	}

	var filters []driver.ListParams
	for _, id := range wanted {
		filters = append(filters, driver.ListParams{ID: id, Limit: 1})
	}
	for _, part := range []string{"k", "-1", "\x00", `_\.*[`, "\xa9"} {
		filters = append(filters, driver.ListParams{IDPart: part, Limit: 2})
	}
	for _, p := range filters {
		got := s.listStates(p)
		for _, k := range stored {
			if matches := k.ID == p.ID || p.ID == "" && strings.Contains(k.ID, p.IDPart); matches && got[k] == 0 {
				s.Errorf("List with the ID %q and the IDPart %q omitted %q", p.ID, p.IDPart, k)
			}
		}
	}
}

func listLimitIsChecked(s *suite) {
	l, _ := driver.As[driver.Lister](s.d)
	for _, limit := range []int{0, -1} {
		if _, err := l.List(s.ctx, driver.ListParams{Limit: limit}); !errors.Is(err, driver.ErrInvalid) {
			s.Errorf("List with a limit of %d returned %v, want ErrInvalid", limit, err)
		}
	}
}
