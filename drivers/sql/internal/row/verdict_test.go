package row

import (
	"bytes"
	"database/sql"
	"errors"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	rules "github.com/idem-go/idem/internal/driverkit/record"
)

func us(v int64) sql.NullInt64 { return sql.NullInt64{Int64: v, Valid: true} }

// TestEvaluateClaim covers cases that would take ten minutes with a real clock, and the exact times
// at which a lease or a retention ends.
func TestEvaluateClaim(t *testing.T) {
	t.Parallel()
	const now, unit = int64(1_700_000_000_000_000), int64(1000)
	var mine, theirs driver.Token
	mine[0], theirs[0] = 1, 2
	a, b := []byte("v001a"), []byte("v001b")
	base := func(state driver.State, change func(r *Record)) *Record {
		r := &Record{
			Format: 1, State: state, Guarantee: 1, OnLapse: driver.TakeOver, Token: theirs[:], Fence: 7,
			Generation: 5, Attempt: 2, Fingerprint: a, ClaimedAt: now, Retention: us(0), Tombstone: us(0), Now: now,
			Unit: time.Millisecond,
		}
		if state == driver.StateCompleted {
			r.Outcome = []byte("x")
		}
		change(r)
		return r
	}
	claimed := func(end int64) func(*Record) { return func(r *Record) { r.LeaseEnd = us(end) } }
	atMostOnce := func(end int64, retention sql.NullInt64) func(*Record) {
		return func(r *Record) {
			r.LeaseEnd, r.OnLapse, r.Retention = us(end), driver.Uncertain, retention
		}
	}
	ended := func(at, retention, tombstone int64) func(*Record) {
		return func(r *Record) { r.EndedAt, r.Retention, r.Tombstone = us(at), us(retention), us(tombstone) }
	}
	const take = driver.Decision(0)
	for what, c := range map[string]struct {
		r           *Record
		fingerprint []byte
		over        int64
		want        driver.Decision
		fresh, took bool
		keeps       []byte
	}{
		"a lease":                             {base(driver.StateClaimed, claimed(now+unit)), a, 0, driver.DecisionInFlight, false, false, nil},
		"a lease in its last unit of time":    {base(driver.StateClaimed, claimed(now)), a, 0, driver.DecisionInFlight, false, false, nil},
		"an expired lease":                    {base(driver.StateClaimed, claimed(now-unit)), a, 0, take, false, true, a},
		"expired, without a fingerprint":      {base(driver.StateClaimed, claimed(now-unit)), nil, 0, take, false, true, a},
		"expired, another request":            {base(driver.StateClaimed, claimed(now-unit)), b, 0, driver.DecisionInFlight, false, false, nil},
		"expired for FenceMemory":             {base(driver.StateClaimed, claimed(now-FenceMemory)), b, 0, driver.DecisionInFlight, false, false, nil},
		"expired for longer than FenceMemory": {base(driver.StateClaimed, claimed(now-FenceMemory-unit)), b, 0, take, false, true, b},
		"AtMostOnce, expired lease":           {base(driver.StateClaimed, atMostOnce(now-unit, sql.NullInt64{})), a, 0, driver.DecisionUncertain, false, false, nil},
		"AtMostOnce, expired lease, Over":     {base(driver.StateClaimed, atMostOnce(now-unit, sql.NullInt64{})), b, 7, take, false, true, b},
		"AtMostOnce, lease, Over":             {base(driver.StateClaimed, atMostOnce(now, sql.NullInt64{})), a, 7, driver.DecisionInFlight, false, false, nil},
		"uncertain, another fence in Over":    {base(driver.StateUncertain, ended(now, 60, 0)), a, 6, driver.DecisionUncertain, false, false, nil},
		"uncertain, Over":                     {base(driver.StateUncertain, ended(now, 60, 0)), nil, 7, take, false, true, a},
		"AtMostOnce, after its retention":     {base(driver.StateClaimed, atMostOnce(now-2*unit, us(unit))), b, 0, take, true, false, b},
		"completed":                           {base(driver.StateCompleted, ended(now-unit, unit, 0)), b, 0, driver.DecisionCompleted, false, false, nil},
		"completed, after its retention":      {base(driver.StateCompleted, ended(now-2*unit, unit, 0)), b, 0, take, true, false, b},
		"completed, with a tombstone":         {base(driver.StateCompleted, ended(now-2*unit, unit, unit)), b, 0, driver.DecisionExpired, false, false, nil},
		"completed, after its tombstone":      {base(driver.StateCompleted, ended(now-3*unit, unit, unit)), b, 0, take, true, false, b},
		"released":                            {base(driver.StateReleased, ended(now, unit, 0)), a, 0, take, false, false, a},
		"released, without a fingerprint":     {base(driver.StateReleased, ended(now, unit, 0)), nil, 0, take, false, false, a},
		"released, another request":           {base(driver.StateReleased, ended(now-unit, unit, 0)), b, 0, driver.DecisionInFlight, false, false, nil},
		"released for longer than that":       {base(driver.StateReleased, ended(now-FenceMemory-unit, 2*FenceMemory, 0)), b, 0, take, false, false, b},
		"released, expired":                   {base(driver.StateReleased, ended(now-2*unit, unit, 0)), b, 0, take, true, false, b},
	} {
		p := &driver.ClaimParams{Token: mine, Fingerprint: c.fingerprint, Over: c.over, Format: 1}
		v, err := EvaluateClaim(c.r, p)
		if err != nil || v.Result.Decision != c.want {
			t.Errorf("%s: the decision is %v, %v; want %v", what, v.Result.Decision, err, c.want)
			continue
		}
		if c.want != take {
			if live := v.Result.LeaseLeft > 0 || v.Result.LifeLeft > 0; !live && c.want != driver.DecisionInFlight {
				t.Errorf("%s: the answer says that nothing is left of the state: %+v", what, v.Result)
			}
			continue
		}
		seen, Time := c.r.Decoded()
		next := rules.Grant(seen, v.State, p, Time).Record
		fresh := v.State == rules.Free
		if fresh != c.fresh || next.TookOver != c.took || !bytes.Equal(next.Fingerprint, c.keeps) {
			t.Errorf("%s: wrong verdict: fresh %v, took over %v, fingerprint %q", what, fresh, next.TookOver, next.Fingerprint)
		}
		if now <= v.From || now > v.Until {
			t.Errorf("%s: the verdict is not valid now, but from %d until %d", what, v.From-now, v.Until-now)
		}
		// The verdict must be valid for as long as EvaluateClaim would return the same one, and not
		// longer.
		for _, at := range []int64{v.From, v.Until + 1} {
			if at <= 0 || at == Forever || v.Until == Forever && at != v.From {
				continue
			}
			other := *c.r
			other.Now = at
			if w, err := EvaluateClaim(&other, p); err == nil && w.Result.Decision == take && (w.State == rules.Free) == fresh {
				t.Errorf("%s: EvaluateClaim returns the same verdict at %d, but the verdict is not valid then", what, at-now)
			}
		}
	}
}

func TestRepeatedClaimIsRecognizedByItsToken(t *testing.T) {
	t.Parallel()
	var mine driver.Token
	mine[0] = 1
	r := Record{
		Format: 1, State: driver.StateClaimed, OnLapse: driver.TakeOver, Token: mine[:], Fence: 7,
		LeaseEnd: us(1), Now: 100, Unit: time.Millisecond,
	}
	p := &driver.ClaimParams{Token: mine, Format: 1}
	if v, err := EvaluateClaim(&r, p); err != nil || v.Result.Decision != driver.DecisionClaimed || !v.Result.Own {
		t.Errorf("a repeated claim whose lease has expired got %+v, %v", v.Result, err)
	}
	r.State, r.LeaseEnd, r.EndedAt = driver.StateReleased, sql.NullInt64{}, us(1)
	if _, err := EvaluateClaim(&r, p); !errors.Is(err, driver.ErrLost) {
		t.Errorf("a repeated claim after its release got %v, want ErrLost", err)
	}
}

// The takeover runs later than the read, and the database's clock may have gone back meanwhile.
func TestTakeoverIsAllowedOnlyFromTheTimeThatItsReasonHolds(t *testing.T) {
	t.Parallel()
	const leaseEnd, retention = 1000, 2 * FenceMemory
	for name, c := range map[string]struct {
		onLapse     driver.OnLapse
		now         int64
		fingerprint string
		from        int64
		other       bool
	}{
		"the lease expired":       {driver.TakeOver, retention, "v001a", leaseEnd, false},
		"the reservation expired": {driver.TakeOver, retention, "v001b", leaseEnd + FenceMemory, true},
		"the outcome is unknown":  {driver.Uncertain, retention, "v001b", leaseEnd, false},
		"the retention ended":     {driver.Uncertain, 2 * retention, "v001b", leaseEnd + retention, false},
	} {
		r := Record{
			Format: 1, State: driver.StateClaimed, OnLapse: c.onLapse, Token: NoOwner[:], Fence: 7, Fingerprint: []byte("v001a"),
			LeaseEnd: us(leaseEnd), Retention: us(retention), Tombstone: us(0), Now: c.now, Unit: time.Microsecond,
		}
		v, err := EvaluateClaim(&r, &driver.ClaimParams{Token: driver.Token{1}, Fingerprint: []byte(c.fingerprint), Over: 7, Format: 1})
		if err != nil || v.From != c.from || v.OtherFingerprint != c.other {
			t.Errorf("%s: got %+v and %v, want From=%d and OtherFingerprint=%t", name, v, err, c.from, c.other)
		}
	}
}

// Once the retention ends, the key is free or expired, so a write that was decided earlier must not
// apply anymore.
func TestUnknownOutcomeMayBeReplacedOnlyUntilItsRetentionEnds(t *testing.T) {
	t.Parallel()
	const end, retention = 1000, 500
	for name, r := range map[string]Record{
		"an expired lease":    {State: driver.StateClaimed, LeaseEnd: us(end)},
		"an uncertain record": {State: driver.StateUncertain, EndedAt: us(end)},
	} {
		r.OnLapse, r.Retention, r.Tombstone = driver.Uncertain, us(retention), us(0)
		r.Now, r.Unit = end+1, time.Microsecond
		if state, _, until := r.StateAndPeriod(); state != driver.StateUncertain || until != end+retention {
			t.Errorf("%s: got %v until %d, want it to be uncertain until %d", name, state, until, end+retention)
		}
	}
}
