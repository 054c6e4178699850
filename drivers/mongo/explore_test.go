package idemmongo_test

import (
	"context"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/idemtest"
	"github.com/idem-go/idem/internal/testenv"
)

func TestCallsInATransactionOfTheApplicationSurviveEveryFault(t *testing.T) {
	t.Parallel()
	a := newApp(t, at(t, testenv.Mongo))
	emptied := idemtest.WithStore(func(tb testing.TB) driver.Driver {
		tb.Helper()
		_, err := a.db.Collection("idem_records").DeleteMany(tb.Context(), bson.D{})
		testenv.Must(tb, err)
		return a.store
	})

	idemtest.Explore(t, func(p *idemtest.Process) idemtest.Call {
		op, err := idem.New("transfers", p.Store(), idem.ExactlyOnce)
		p.Must(err)
		book := func(ctx context.Context, name string) (string, error) {
			effect := p.Effect(name, idemtest.Transactional())
			return idem.Execute(ctx, name, func(ctx context.Context) (string, error) { return effect.Do(ctx, "") }, idem.On(op))
		}

		return idemtest.Do(func(ctx context.Context) error {
			session, err := a.db.Client().StartSession()
			p.Must(err)
			defer session.EndSession(ctx)

			_, err = session.WithTransaction(ctx, func(ctx context.Context) (any, error) {
				if _, err := book(ctx, "debit"); err != nil {
					return nil, err
				}
				return book(ctx, "credit")
			})
			return err
		})
	}, emptied)
}
