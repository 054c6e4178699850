package slowpayments

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/bubblestore/relay"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// CheckForget fails unless forgetting a declined payment erases its step too.
func CheckForget(t *testing.T, store *relay.Store) {
	t.Helper()

	op := stores.Operation(t, "payments", store, idem.AtLeastOnce,
		idem.WithLeaseTTL(time.Minute), idem.WithRetention(idem.RetainForever), idem.ReplayableSentinel("declined", errDeclined))
	pay, err := idem.Wrap(op, "pay", idem.KeyOf(strings.Clone), func(ctx context.Context, _ string) (bool, error) {
		return idem.StepWithLookup(ctx, "charge", provider,
			func(context.Context, string) (bool, error) { return false, errDeclined },
			func(context.Context, string) (bool, bool, error) { return false, false, nil })
	}, idem.UntilDone(), idem.WithoutFingerprint())
	testenv.Must(t, err)

	if _, err := pay(t.Context(), "order-7"); !errors.Is(err, errDeclined) {
		t.Fatalf("got %v, want a decline", err)
	}
	if keys := storedKeys(t, store); len(keys) < 2 {
		t.Fatalf("the store has %v, want a call and its step", keys)
	}
	testenv.Must(t, op.Forget(t.Context(), "order-7", idem.WithScope("pay")))
	if keys := storedKeys(t, store); len(keys) > 0 {
		t.Errorf("the store still has %v", keys)
	}
}

func storedKeys(t *testing.T, store driver.Lister) (keys []driver.Key) {
	t.Helper()
	for p := (driver.ListParams{Limit: 100}); ; {
		page, err := store.List(t.Context(), p)
		testenv.Must(t, err)
		for _, r := range page.Records {
			keys = append(keys, r.Key)
		}
		if p.After = page.Next; p.After == "" {
			return keys
		}
	}
}

// CheckDeadLetter fails if a dead letter that's retried after 30 days repeats its nested charge.
func CheckDeadLetter(t *testing.T, store *relay.Store) {
	t.Helper()

	charges := stores.Operation(t, "charges", store, idem.AtLeastOnce, idem.WithLeaseTTL(time.Minute))
	jobs := stores.Operation(t, "jobs", store, idem.AtLeastOnce, idem.WithLeaseTTL(time.Minute))
	var charged, shipped int
	inStock := false
	ship, err := idem.Later(jobs, "ship", idem.KeyOf(strings.Clone), func(ctx context.Context, id string) error {
		charge := func(context.Context) error {
			charged++
			return nil
		}
		if err := idem.Do(ctx, id, charge, idem.On(charges)); err != nil {
			return err
		}
		if !inStock {
			return idem.Permanent(errors.New("sold out"))
		}
		shipped++
		return nil
	}, idem.WithoutFingerprint(), idem.WithUniqueKeys())
	testenv.Must(t, err)
	testenv.Must(t, ship(t.Context(), "order-7"))

	time.Sleep(30 * day)
	testenv.Must(t, testenv.ErrorOf(store.Purge(t.Context(), driver.PurgeParams{Limit: 100})))
	tools := admin.New(store, func(context.Context, admin.Change) {})
	letter, err := tools.Show(t.Context(), admin.KeyOf(admin.Name{Operation: "jobs", Scopes: []string{"ship", "idem.Later"}, Key: "order-7"}))
	testenv.Must(t, err)
	inStock = true
	testenv.Must(t, tools.Retry(t.Context(), letter, admin.Reason{Who: "test", Why: "it's back in stock"}))
	testenv.Must(t, jobs.ResumeOnce(t.Context()))

	if charged != 1 || shipped != 1 {
		t.Errorf("the job charged %d times and shipped %d times, want 1 each", charged, shipped)
	}
}
