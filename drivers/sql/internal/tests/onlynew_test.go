package tests_test

import (
	"context"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestClaimWithOnlyNewTakesNoReleasedKeyHoweverItIsSent(t *testing.T) {
	t.Parallel()
	everywhere(t, func(t *testing.T, b *testStore) {
		t.Helper()
		claims := members("k")
		for i := range claims {
			p := &claims[i]
			b.claimNew(*p)
			release := driver.ReleaseParams{Key: p.Key, Token: p.Token, Keep: time.Hour}
			testenv.Must(t, testenv.ErrorOf(b.Release(t.Context(), release)))
			p.Token, p.OnlyNew = stores.NewToken(), true
		}
		wantRefused := func(p driver.ClaimParams) {
			if res, err := b.Claim(t.Context(), p); err != nil || res.Decision != driver.DecisionInFlight || !res.OnlyNew {
				t.Errorf("%q: got %+v and %v, want a refusal with OnlyNew", p.Key.ID, res, err)
			}
		}

		wantRefused(claims[1])

		done := claimOf("done")
		b.claimNew(done)
		b.completeWithID(done)
		for range 20 { // starts a streak of replays
			b.replayID(done)
		}
		wantRefused(claims[1])

		_, _ = b.transact(t.Context(), claims[1], func(context.Context) error {
			t.Error("a transaction took the key over")
			return nil
		})

		b.onlyFullBatches()
		if b.db.DriverName() == "sqlite" { // refuses by reading, so no batch would fill
			return
		}
		atOnce(claims, wantRefused)
	})
}
