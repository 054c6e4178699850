package idemsql

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"time"

	"github.com/idem-go/idem/driver"
	rules "github.com/idem-go/idem/internal/record"
)

// claimArgs returns the arguments of a claim.
func (s *Store) claimArgs(p *driver.ClaimParams) *args {
	a := ownerArgs(p.Key, p.Token)
	a[pFormat], a[pGuarantee], a[pOnLapse] = int64(p.Format), int64(p.Guarantee), int64(p.OnLapse)
	a[pFingerprint], a[pOwner] = blob(p.Fingerprint), blob([]byte(p.Owner))
	a[pLease] = s.dialect.us(p.Lease)
	a.setLife(s.dialect, p.Retention, p.Tombstone)
	if p.OnLapse == driver.TakeOver {
		// A lease that may be taken over leaves no outcome, so its retention is 0. purge_at already allows for the
		// retention of the future outcome, so that Complete need not update the index on purge_at.
		a[pRetention] = int64(0)
		a[pTombstone] = int64(0)
		if p.Retention == driver.RetainForever || p.Tombstone == driver.RetainForever {
			a.purgeAfter(s.dialect, 0, 0)
		}
	}
	a.setMarks(marksOf(&rules.Record{StepsKept: p.KeepSteps}))
	a.setUnfinished(p.Input)
	return a
}

// lockingArgs returns the arguments of a claim in a transaction.
func (s *Store) lockingArgs(p *driver.ClaimParams) *args {
	a := s.claimArgs(p)
	if s.dialect.lockOf != nil {
		a[pLock] = s.dialect.lockOf(s.config.table, p.Key)
	}
	return a
}

// completeArgs returns the arguments of a completion.
func (s *Store) completeArgs(p *driver.CompleteParams) *args {
	a := ownerArgs(p.Key, p.Token)
	a[pTo], a[pFormat], a[pOutcome] = int64(p.To), int64(p.Format), blob(p.Outcome)
	a.setLife(s.dialect, p.Retention, p.Tombstone)
	return a
}

// rewriteArgs returns the arguments with which stResolve replaces the record r by next, unless r has changed. next is not
// claimed, and its times count from the clock of the statement.
func (s *Store) rewriteArgs(k driver.Key, r *record, next *rules.Record) *args {
	a := ownerArgs(k, next.Token)
	a.ifUnchanged(r, 0, forever)
	a[pFormat] = int64(next.Format)
	a[pUncounted] = flag(int(next.Attempt) < r.attempt && !next.Forgotten())
	a[pRaise] = flag(next.Fence > r.fence)
	if next.Forgotten() {
		a.setForgotten(s.dialect)
		return a
	}

	c := clockAt(r.now, r.unit)
	a[pTo] = int64(next.State)
	a[pOutcome] = blob(next.Payload)
	a.setLife(s.dialect, c.Duration(next.Retention), c.Duration(next.Tombstone))
	if next.State != driver.StateCompleted {
		a.setMarks(marksOf(next))
	}
	if next.ResumeAt != 0 {
		a.setUnfinished(next.Input())
	}
	return a
}

// ifUnchanged makes a statement take effect only if the record is still r, and from < now <= until.
func (a *args) ifUnchanged(r *record, from, until int64) {
	a[pFence] = r.fence
	a[pState] = int64(r.state)
	a[pBase] = r.base()
	a[pFrom] = from
	a[pUntil] = until
}

// setLife sets the retention and the tombstone, after which the row may be purged.
func (a *args) setLife(d *dialect, retention, tombstone time.Duration) {
	a[pRetention] = d.micros(retention)
	a[pTombstone] = d.micros(tombstone)
	a.purgeAfter(d, retention, tombstone)
}

// setReleased releases a key that has no input.
func (a *args) setReleased(d *dialect, keep time.Duration) {
	a[pTo] = int64(driver.StateReleased)
	a.setLife(d, max(keep, driver.FenceMemory), 0)
}

// setUnfinished makes the key unfinished when its lease ends, or immediately if the statement sets no lease. If there
// is no input, it does nothing.
func (a *args) setUnfinished(input []byte) {
	if len(input) > 0 {
		a.setInput(input)
		a.resumeAfter(0)
	}
}

// keyArgs returns the arguments that name a key. They are bytes, because SQLite never treats a TEXT value as equal to a
// BLOB.
func keyArgs(k driver.Key) *args {
	return &args{pScope: []byte(k.Scope), pID: []byte(k.ID)}
}

// ownerArgs returns the arguments that name a key and the token of its owner.
func ownerArgs(k driver.Key, t driver.Token) *args {
	a := keyArgs(k)
	a[pToken] = t[:]
	return a
}

// blob returns b, or nil (stored as NULL) if b is empty.
func blob(b []byte) any {
	if len(b) == 0 {
		return nil
	}
	return b
}

func flag(b bool) int64 {
	if b {
		return 1
	}
	return 0
}

// lockNumber returns the number of a key's advisory lock on PostgreSQL. If two keys have the same number, one can be
// reported as in flight while the other is running.
func lockNumber(table string, k driver.Key) any {
	sum := lockSum(table, k)
	return int64(binary.BigEndian.Uint64(sum[:8])) //nolint:gosec // any number is good
}

// lockName returns the key-specific part of a MySQL lock name.
func lockName(table string, k driver.Key) any {
	sum := lockSum(table, k)
	return hex.EncodeToString(sum[:])
}

func lockSum(table string, k driver.Key) [sha256.Size]byte {
	return sha256.Sum256([]byte("idem\x00" + table + "\x00" + k.String()))
}
