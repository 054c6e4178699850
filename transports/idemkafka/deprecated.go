package idemkafka

import "time"

// These are the minimum and maximum backoff before a record is retried.
//
// Deprecated: use idemqueue.Pause.
const (
	FirstPause   = 100 * time.Millisecond
	LongestPause = 5 * time.Second
)
