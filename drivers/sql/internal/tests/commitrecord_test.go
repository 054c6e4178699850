package tests_test

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"testing"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// copiesOf counts the rows whose outcome contains text.
func (b *testStore) copiesOf(text string) (n int) {
	b.t.Helper()
	var outcomes [][]byte
	testenv.Must(b.t, b.db.Select(&outcomes, "SELECT outcome FROM "+cmp.Or(b.table, idemsql.DefaultTable)))
	for _, outcome := range outcomes {
		n += bytes.Count(outcome, []byte(text))
	}
	return n
}

func TestForgetErasesTheResultsOfAStepOnAndANestedCallFromTheirCall(t *testing.T) {
	t.Parallel()
	everywhere(t, func(t *testing.T, b *testStore) {
		t.Helper()
		const street = "12 Rose Lane"
		orders := stores.Operation(t, "orders", b.Store, idem.AtLeastOnce, idem.WithRetention(idem.RetainForever))
		ledger := stores.Operation(t, "ledger", b.Store, idem.ExactlyOnce)
		labels := stores.Operation(t, "labels", stores.Memory(t), idem.AtLeastOnce)
		address := func(ctx context.Context) (string, error) { _, _ = idemsql.Tx(ctx); return street, nil }
		errLater := errors.New("the warehouse is down")
		err := idem.Do(t.Context(), "7", func(ctx context.Context) error {
			_, stepErr := idem.StepOn(ctx, ledger, "save", address)
			_, nestedErr := idem.Execute(ctx, "7", address, idem.On(labels))
			return cmp.Or(stepErr, nestedErr, errLater)
		}, idem.On(orders))
		testenv.Must(t, orders.Drain(t.Context()))
		if copies := b.copiesOf(street); !errors.Is(err, errLater) || copies != 3 {
			t.Fatalf("got %v with %d copies, want the step's, its commit record's, and the nested call's", err, copies)
		}

		shown, err := admin.New(b.Store, nil).Show(t.Context(), admin.KeyOf(admin.Name{Operation: "orders", Key: "7"}))
		if err != nil || len(shown.Steps) != 1 {
			t.Errorf("got %v and the steps %v, want only one", err, shown.Steps)
		}
		testenv.Must(t, orders.Forget(t.Context(), "7"))
		if copies := b.copiesOf(street); copies > 0 {
			t.Errorf("got %d copies after Forget, want none", copies)
		}
	})
}
