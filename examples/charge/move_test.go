package main

// These tests follow docs/how-to/move-to-untildone.md, so leave them out of your copy.

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/bubbledb"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemhttp"
)

type payFunc = func(context.Context, Order) (Receipt, error)

// release is one version of a service that moves from an earlier recipe.
type release struct {
	*shop
	take payFunc
}

// chargeAsBefore is the earlier recipes' call, which has its own record and provider key.
func (s *shop) chargeAsBefore(ctx context.Context, order Order) (Receipt, error) {
	return idem.Execute(ctx, "charge-"+order.ID, func(ctx context.Context) (Receipt, error) {
		attempt, _ := idem.FromContext(ctx)
		return s.client.Charge(ctx, attempt.StepKey("charge"), order)
	}, idem.On(s.payments), idem.WithScope(order.Customer), idem.WithFingerprint(order, "Customer", "Cents"),
		idem.WithWait(20*time.Second), idem.WithoutCancel())
}

// finishAsBefore is the earlier recipe's job.
func (s *shop) finishAsBefore(ctx context.Context, order Order) error {
	_, err := s.chargeAsBefore(ctx, order)
	if err != nil && !errors.Is(err, ErrDeclined) {
		return err
	}
	return testenv.ErrorOf(s.db.ExecContext(ctx, "UPDATE orders SET paid = $1 WHERE id = $2", err == nil, order.ID))
}

func (s *shop) payAsBefore(finishLater func(context.Context, Order) error) payFunc {
	return func(ctx context.Context, order Order) (Receipt, error) {
		if err := finishLater(ctx, order); err != nil {
			return Receipt{}, err
		}
		return s.chargeAsBefore(ctx, order)
	}
}

var earlierJobOptions = []idem.WrapOption{idem.WithInputFingerprint("Customer", "Cents"), idem.WithRerunWindow(100 * 365 * day), idem.WithUniqueKeys()}

// releaseBeforeTheMove knows nothing about UntilDone or about the marker.
func releaseBeforeTheMove(t *testing.T, s *shop, store driver.Driver, hasJob bool) release {
	t.Helper()
	s.payments = stores.Operation(t, "payments", store, idem.AtLeastOnce,
		idem.WithRetention(idem.RetainForever), idem.WithRerunWindow(23*time.Hour), idem.ReplayableSentinel("declined", ErrDeclined))
	finishLater := must(idem.Later(s.payments, "finish", idem.KeyOf(func(o Order) string { return o.ID }), s.finishAsBefore, append(earlierJobOptions, idem.WithoutFingerprint())...))
	if !hasJob {
		return release{s, s.chargeAsBefore}
	}
	return release{s, s.payAsBefore(finishLater)}
}

func releaseWithBothRecipes(t *testing.T, s *shop, store driver.Driver, hasJob bool) release {
	t.Helper()
	testenv.Must(t, s.setUp(t.Context(), store))
	payOld, usesNewRecipe := s.chargeAsBefore, markerInTheCharge(s.payments)
	if hasJob {
		payOld, usesNewRecipe = markerInTheJob(s)
	}
	return release{s, func(ctx context.Context, order Order) (Receipt, error) {
		isNew, err := usesNewRecipe(ctx, order)
		switch {
		case err != nil:
			return Receipt{}, err
		case isNew:
			return s.pay(ctx, order)
		}
		return payOld(ctx, order)
	}}
}

type plainOrder = Order

func markerInTheJob(s *shop) (payFunc, func(context.Context, Order) (bool, error)) {
	type Order struct {
		ID, Customer string
		Cents        int
		Moved        bool // set only in a marker
	}

	finish := func(ctx context.Context, order Order) error {
		if order.Moved {
			return nil
		}
		return s.finishAsBefore(ctx, plainOrder{order.ID, order.Customer, order.Cents})
	}
	finishLater := must(idem.Later(s.payments, "finish", idem.KeyOf(func(o Order) string { return o.ID }), finish, append(earlierJobOptions, idem.WithoutFingerprint())...))

	usesNewRecipe := func(ctx context.Context, order Order) (bool, error) {
		err := finishLater(ctx, Order{ID: order.ID, Moved: true})
		if errors.Is(err, idem.ErrMismatch) { // the old recipe began this order
			return false, nil
		}
		return err == nil, err
	}

	withField := func(o plainOrder) Order { return Order{ID: o.ID, Customer: o.Customer, Cents: o.Cents} }
	return s.payAsBefore(func(ctx context.Context, o plainOrder) error { return finishLater(ctx, withField(o)) }),
		func(ctx context.Context, o plainOrder) (bool, error) { return usesNewRecipe(ctx, withField(o)) }
}

func markerInTheCharge(payments *idem.Operation) func(context.Context, Order) (bool, error) {
	usesNewRecipe := func(ctx context.Context, order Order) (bool, error) {
		err := idem.Do(ctx, "charge-"+order.ID, func(context.Context) error { return nil }, idem.On(payments),
			idem.WithScope(order.Customer), idem.WithFingerprint("moved"), idem.WithRetention(idem.RetainForever))
		if errors.Is(err, idem.ErrMismatch) { // the old recipe began this order
			return false, nil
		}
		return err == nil, err
	}
	return usesNewRecipe
}

// move has both releases on one store, as during a rollout or a rollback.
type move struct {
	t             *testing.T
	db            *sql.DB
	bank          *bank
	before, after release
}

func inMove(t *testing.T, hasJob bool, test func(*move)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		m := &move{t: t, db: bubbledb.New(t), bank: newBank()}
		store := must(idemsql.Open(t.Context(), m.db))
		must(m.db.ExecContext(t.Context(), schema))
		m.before = releaseBeforeTheMove(t, &shop{db: m.db, client: m.bank}, store, hasJob)
		m.after = releaseWithBothRecipes(t, &shop{db: m.db, client: m.bank}, store, hasJob)
		test(m)

		// synctest.Wait would return while a job sleeps until SQLite's lock is free.
		for _, r := range []release{m.before, m.after} {
			testenv.Must(t, r.payments.Drain(t.Context()))
		}
	})
}

// begin leaves an order paid, declined, or pending.
func (m *move) begin(r release, state string) Order {
	order := Order{ID: state, Customer: "ann", Cents: 500}
	must(m.db.ExecContext(m.t.Context(), "INSERT INTO orders (id) VALUES ($1)", order.ID))
	m.bank.set(func() { m.bank.declines[order.ID], m.bank.isSilent = state == "declined", state == "pending" })
	_, _ = r.take(m.t.Context(), order)
	synctest.Wait()
	m.bank.set(func() { m.bank.declines[order.ID], m.bank.isSilent = false, false })
	return order
}

func (m *move) resume(r release) {
	m.t.Helper()
	time.Sleep(time.Hour)
	testenv.Must(m.t, r.payments.ResumeOnce(m.t.Context()))
}

func TestOrderIsChargedOnlyByTheRecipeThatBeganIt(t *testing.T) {
	t.Parallel()
	for _, hasJob := range []bool{true, false} {
		for _, direction := range []string{"rollout", "rollback"} {
			for _, state := range []string{"paid", "declined", "pending"} {
				t.Run(fmt.Sprintf("job %t/%s/%s", hasJob, direction, state), func(t *testing.T) {
					t.Parallel()
					inMove(t, hasJob, func(m *move) { m.crossWith(state, direction == "rollback", hasJob) })
				})
			}
		}
	}
}

// crossWith begins an order in one release and retries it in the other, and then ends the move.
func (m *move) crossWith(state string, isRollback, hasJob bool) {
	t, first, second := m.t, m.before, m.after
	if isRollback {
		first, second = second, first
	}
	order := m.begin(first, state)
	if hasJob { // only the job's key is shared by customers
		_, _ = second.take(t.Context(), Order{ID: order.ID, Customer: "ann after signing in", Cents: order.Cents})
	}
	if _, err := second.take(t.Context(), order); isRollback && !errors.Is(err, idem.ErrMismatch) {
		t.Errorf("the release before the move returned %v, want ErrMismatch", err)
	}
	m.resume(second)
	m.resume(m.after)
	_, err := m.after.take(t.Context(), order)

	wantErr, wantCharges, wantSaved := error(nil), 1, "paid"
	if state == "declined" {
		wantErr, wantCharges, wantSaved = ErrDeclined, 0, "declined"
	}
	if !errors.Is(err, wantErr) || m.bank.charges(order.ID) != wantCharges {
		t.Errorf("got %v and %d charges, want %v and %d", err, m.bank.charges(order.ID), wantErr, wantCharges)
	}
	if got := savedState(t, m.db, order.ID); got != wantSaved && (hasJob || isRollback) { // without a job, the old recipe saves nothing
		t.Errorf("the order is %s, want %s", got, wantSaved)
	}
}

func TestReleasesThatRaceForAnOrderChargeItOnce(t *testing.T) {
	t.Parallel()
	for _, hasJob := range []bool{true, false} {
		inMove(t, hasJob, func(m *move) {
			for i := range 20 {
				order := Order{ID: fmt.Sprint("order-", i), Customer: "ann", Cents: 500}
				var clicks sync.WaitGroup
				for _, r := range []release{m.before, m.after, m.after, m.before}[i%2:] {
					clicks.Go(func() { _, _ = r.take(m.t.Context(), order) })
				}
				clicks.Wait()
				if _, err := m.after.take(m.t.Context(), order); err != nil || m.bank.charges(order.ID) != 1 {
					m.t.Errorf("%s: got %v and %d charges, want one", order.ID, err, m.bank.charges(order.ID))
				}
			}
		})
	}
}

func TestReleaseBeforeTheMoveNeverRunsAnUnfinishedMarker(t *testing.T) {
	t.Parallel()
	inMove(t, true, func(m *move) {
		type Order struct {
			ID, Customer string
			Cents        int
			Moved        bool
		}
		crashing := stores.Operation(m.t, "payments", m.after.payments.Driver(), idem.AtLeastOnce, idem.WithRetention(idem.RetainForever))
		mark := must(idem.Later(crashing, "finish", idem.KeyOf(func(o Order) string { return o.ID }),
			func(context.Context, Order) error { return errNoReply }, append(earlierJobOptions, idem.WithoutFingerprint())...))
		testenv.Must(m.t, mark(m.t.Context(), Order{ID: "order-7", Customer: "a scope that would be valid", Moved: true}))

		m.resume(m.before)
		if n := m.bank.charges("order-7"); n != 0 {
			m.t.Errorf("got %d charges for a marker", n)
		}
	})
}

// The page must not tell its readers to trust their table when they remove the old recipe.
func TestUnsavedOrderOfTheOldRecipeIsChargedAgainWithoutTheMarker(t *testing.T) {
	t.Parallel()
	inMove(t, false, func(m *move) {
		order := m.begin(m.before, "pending")
		m.resume(m.after)
		saved := savedState(m.t, m.db, order.ID)
		_, _ = m.after.pay(m.t.Context(), order)
		if n := m.bank.charges(order.ID); saved != "pending" || n != 2 {
			m.t.Errorf("the order was %s and has %d charges, want an unsaved order with two", saved, n)
		}
	})
}

func (s *shop) routeByCutoff(
	cutoff time.Time, createdAt func(*http.Request) (time.Time, error), middleware func(http.Handler) http.Handler, oldHandler http.Handler,
) http.HandlerFunc {
	route := func(w http.ResponseWriter, r *http.Request) {
		switch created, err := createdAt(r); {
		case err != nil:
			idemhttp.WriteError(w, r, err)
		case created.Before(cutoff):
			middleware(oldHandler).ServeHTTP(w, r)
		default:
			s.handle(s.pay)(w, r)
		}
	}
	return route
}

func TestCutoffInFrontOfTheMiddlewareFinishesEachOrderWithItsOwnRecipe(t *testing.T) {
	t.Parallel()
	for _, guarantee := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce} {
		synctest.Test(t, func(t *testing.T) {
			s, cutoff := newStory(t), time.Now().Add(time.Minute)
			middleware := must(idemhttp.New(stores.Operation(t, "http", stores.Memory(t), guarantee),
				idemhttp.WithPrincipal(func(r *http.Request) (string, error) { return r.Header.Get("X-Customer"), nil })))
			oldHandler := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				attempt, _ := idem.FromContext(r.Context())
				must(s.client.Charge(r.Context(), attempt.StepKey("charge"), Order{ID: r.PathValue("id")}))
			})
			created := map[string]time.Time{"order-9": time.Now(), "order-7": cutoff}
			moved := s.routeByCutoff(cutoff, func(r *http.Request) (time.Time, error) { return created[r.PathValue("id")], nil }, middleware, oldHandler)
			click := func(h http.Handler, order string) int {
				w, r := httptest.NewRecorder(), newRequest(t.Context(), order, "ann")
				r.Header.Set("Idempotency-Key", "click-on-"+order)
				h.ServeHTTP(w, r)
				return w.Code
			}

			told := []int{click(middleware(oldHandler), "order-9")}
			time.Sleep(time.Minute)
			s.bank.set(func() { s.bank.isSilent = true })
			told = append(told, click(moved, "order-7"))
			s.bank.set(func() { s.bank.isSilent = false })
			s.resumeAfter(time.Hour)
			told = append(told, click(moved, "order-9"), click(moved, "order-7"))

			if want := []int{200, 503, 200, 200}; !slices.Equal(told, want) || s.bank.charges("order-9") != 1 || s.bank.charges("order-7") != 1 {
				t.Errorf("%v: got %v and the charges %v, want %v and one for each order", guarantee, told, s.bank.charged, want)
			}
		})
	}
}
