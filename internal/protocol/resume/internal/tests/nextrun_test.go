package tests_test

import (
	"context"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/bubblestore"
	"github.com/idem-go/idem/internal/testenv/suites/payouts"
)

func TestResumeRunsACallWhenTheToolsSaySo(t *testing.T) {
	t.Parallel()
	const margin = 2 * time.Second
	short := []idem.OperationOption{idem.WithRerunWindow(30 * time.Second)}
	lost := payouts.Bank{LosesReplies: true, SearchIsDown: true}
	for name, c := range map[string]struct {
		provider idem.Provider
		bank     payouts.Bank
		opts     []idem.OperationOption
	}{
		"a lost reply":            {idem.Provider{SearchLag: 10 * time.Minute}, lost, nil},
		"a slow bank":             {idem.Provider{SearchLag: time.Minute}, payouts.Bank{IsSlow: true}, short},
		"an unknown outcome":      {idem.Provider{SearchLag: time.Second}, lost, short},
		"a long lease":            {idem.Provider{SearchLag: time.Second}, lost, []idem.OperationOption{idem.WithLeaseTTL(4 * time.Minute), idem.WithRerunWindow(5 * time.Minute)}},
		"a lag beyond the window": {idem.Provider{SearchLag: time.Hour, Deduplicates: true}, lost, short},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			bubblestore.Each(t, func(t *testing.T, store *bubblestore.Store) {
				t.Helper()
				c := c
				c.provider.KeyPurpose = "provider"
				s, tools := payouts.StartWith(t, store, c.provider, c.bank, c.opts...), admin.New(store, func(context.Context, admin.Change) {})
				s.Pay(1)
				s.ResumeAfter(0)

				for range 7 {
					shown, err := tools.Show(t.Context(), admin.KeyOf(admin.Name{Operation: "payouts", Scopes: []string{"send"}, Key: "po-1"}))
					testenv.Must(t, err)
					before := s.Seen()
					if s.ResumeAfter(time.Until(shown.NextRun) - margin); s.Seen().Runs != before.Runs {
						t.Fatalf("run %d came before %v", before.Runs+1, shown.NextRun)
					}
					if s.ResumeAfter(2 * margin); s.Seen().Runs != before.Runs+1 {
						t.Fatalf("run %d didn't come at %v", before.Runs+1, shown.NextRun)
					}
					if w := shown.Wait; w != nil && (s.Seen().Searches == before.Searches || w.NextAsk.Sub(shown.NextRun).Abs() > margin) {
						t.Fatalf("run %d didn't ask the bank at %v", before.Runs+1, w.NextAsk)
					}
				}
				if s.Seen().Searches == 0 {
					t.Error("no run asked the bank")
				}
			})
		})
	}
}
