package idemsql

import (
	"fmt"

	"github.com/idem-go/idem/internal/batch"
)

// PurgeStatement returns the statement that Purge sends. Its only argument is the limit.
func PurgeStatement(s *Store) string { return s.statements[stPurge].sql }

// OnlyFullBatches takes the lanes away, so that requests wait until they fill a batch.
func OnlyFullBatches(s *Store) {
	s.place.Answered()
	s.startBatches(batch.Limits{})
}

// ParseStandbys returns how many standbys a commit waits for, and their names.
func ParseStandbys(setting string) string {
	s := parseStandbys(setting)
	return fmt.Sprint(s.needed, " ", s.names)
}

// SemisynchronousRisks returns the warnings for the variables of MySQL.
var SemisynchronousRisks = semisynchronousRisks

// UnfinishedStatement returns the SQL that finds unfinished keys.
func UnfinishedStatement(s *Store) string { return s.statements[stUnfinished].sql }
