package idemdynamodb

import "time"

// SetClock replaces the store's clock. Call it before the store is used.
func (s *Store) SetClock(now func() time.Time) { s.clock = now }

// SetTxRequestTimeout replaces the time limit of commits and rollbacks. Call it before the store is
// used.
func (s *Store) SetTxRequestTimeout(d time.Duration) { s.txRequestTimeout = d }
