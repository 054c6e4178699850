package idemsql

import "github.com/idem-go/idem/internal/batch"

// PurgeStatement returns the statement that Purge sends. Its only argument is the limit.
func PurgeStatement(s *Store) string { return s.statements[stPurge].sql }

// OnlyFullBatches takes the lanes away, so that requests wait until they fill a batch.
func OnlyFullBatches(s *Store) { s.startBatches(batch.Limits{}) }
