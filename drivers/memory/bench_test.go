package idemmemory_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	idemmemory "github.com/idem-go/idem/drivers/memory"
)

// BenchmarkNewKeys claims a new key and completes it.
func BenchmarkNewKeys(b *testing.B) {
	ids := make([]string, 2*idemmemory.DefaultMaxRecords)
	for i := range ids {
		ids[i] = strconv.Itoa(i)
	}
	b.Run("growing", func(b *testing.B) { // begins with an empty store, and again when it is full
		b.ReportAllocs()
		var s *idemmemory.Store
		for i := range b.N {
			if i%idemmemory.DefaultMaxRecords == 0 {
				s = setup(b, idemmemory.DefaultMaxRecords).Store
			}
			execute(b, s, ids[i%len(ids)])
		}
	})
	b.Run("full", func(b *testing.B) { // each new key deletes the record of another one
		s := setup(b, idemmemory.DefaultMaxRecords).Store
		for _, id := range ids {
			execute(b, s, id)
		}
		b.ReportAllocs()
		b.ResetTimer()
		for i := range b.N {
			execute(b, s, ids[i%len(ids)])
		}
	})
}

func BenchmarkReplay(b *testing.B) {
	s := setup(b, 10).Store
	execute(b, s, "key")
	p := params("key")
	b.ReportAllocs()
	for b.Loop() {
		if res, err := s.Claim(b.Context(), p); err != nil || res.Decision != driver.DecisionCompleted {
			b.Fatal(res.Decision, err)
		}
	}
}

// execute claims a key that has no outcome and completes it. It does not call b.Helper, which would
// take longer than the calls being measured.
func execute(b *testing.B, s *idemmemory.Store, id string) { //nolint:thelper // see above
	p := params(id)
	if res, err := s.Claim(b.Context(), p); err != nil || res.Decision != driver.DecisionClaimed {
		b.Fatal(res.Decision, err)
	}
	if _, err := s.Complete(b.Context(), driver.CompleteParams{
		Key: p.Key, Token: p.Token, To: driver.StateCompleted, Outcome: outcome, Retention: time.Hour, Format: 1,
	}); err != nil {
		b.Fatal(err)
	}
}
