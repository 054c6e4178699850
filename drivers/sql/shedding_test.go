package idemsql

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/idem-go/idem/drivers/sql/internal/dialect"
	"github.com/idem-go/idem/internal/driverkit/batch"
	"github.com/idem-go/idem/internal/driverkit/traits"
	"github.com/idem-go/idem/internal/testenv"
)

func TestCallThatWaitsAtTheGateStartsEveryKindOfBatch(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	b := s.dispatcher.batcher
	synctest.Test(t, func(t *testing.T) {
		batched := 0
		queues := map[string]**batchQueue{"claims": &b.claims, "completions": &b.completions, "reads": &b.reads, "steps": &b.steps}
		for _, queue := range queues {
			*queue = batch.New(batch.Limits{Lanes: 1, Few: minCallersToBatch}, func(_ context.Context, take func() []*dialect.BatchRequest) {
				batched += len(take())
			})
		}

		traits.Of(s).ExpectCrowd()
		for name, queue := range queues {
			batched = 0
			for range 2 { // a lone caller never joins a batch
				testenv.Must(t, (*queue).Enter(t.Context(), new(dialect.BatchRequest)))
			}
			if batched != 1 {
				t.Errorf("%s: got %d requests in batches, want the second of two", name, batched)
			}
		}
	})

	b.claims, b.completions, b.reads, b.steps = nil, nil, nil, nil // as under WithoutBatches
	traits.Of(s).ExpectCrowd()
}
