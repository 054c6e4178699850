// Command debits takes payments that don't end right away: 3-D Secure challenges, and bank debits that fall back to
// a card. It plays five orders against a mock of Stripe, so it needs no account.
//
// Copy shop.go, stripe.go, backupcard.go, shop_test.go, and the package in ../stripepay, and serve the routes as
// examples/charge does. They were tested only against that mock, so try them in a Stripe sandbox.
// See docs/how-to/take-slow-payments.md.
package main

import (
	"context"
	"database/sql"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync"
	"time"

	_ "modernc.org/sqlite"

	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/examples/stripepay/stripemock"
)

func main() { tellStories(context.Background(), os.Stdout) }

func tellStories(ctx context.Context, out io.Writer) {
	dir := must(os.MkdirTemp("", "idem"))
	defer os.RemoveAll(dir)
	db := must(sql.Open("sqlite", idemsql.SQLiteDSN(filepath.Join(dir, "shop.db"))))
	defer db.Close()
	must(db.ExecContext(ctx, schema))

	mock := stripemock.New()
	s := &shop{db: db, stripe: stripemock.NewClient(mock, 0), webhookSecret: stripemock.WebhookSecret, email: printEmail}
	check(s.setUp(ctx, must(idemsql.Open(ctx, db))))

	resuming, stop := context.WithCancel(ctx)
	var background sync.WaitGroup
	background.Go(func() { check(s.payments.Resume(resuming)) })

	for _, story := range []struct{ order, method, backupCard, event, status string }{
		{"order-1", stripemock.ChallengedCard, "", "Ann passes 3-D Secure", "succeeded"},
		{"order-2", stripemock.ChallengedCard, "", "She cancels instead", ""},
		{"order-3", stripemock.Processing, "", "Her bank pays a debit", "succeeded"},
		{"order-4", stripemock.Processing, "", "Her bank refuses a debit", "requires_payment_method"},
		{"order-5", stripemock.Processing, stripemock.GoodCard, "Her backup card steps in", "requires_payment_method"},
	} {
		ask := func(method, path string) int {
			r, w := httptest.NewRequestWithContext(ctx, method, "/orders/"+story.order+path, http.NoBody), httptest.NewRecorder()
			r.Header.Set("X-Customer", "cus_ann")
			s.routes().ServeHTTP(w, r)
			return w.Code
		}
		const insert = "INSERT INTO orders (id, customer, method, backup_card, cents) VALUES ($1, 'cus_ann', $2, $3, 900)"
		must(db.ExecContext(ctx, insert, story.order, story.method, story.backupCard))
		began := ask(http.MethodPost, "/pay")
		if story.status == "" {
			ask(http.MethodPost, "/cancel")
		} else {
			mock.MoveOn(story.method, story.status)
		}
		for _, event := range mock.TakeEvents() {
			event.Deliver(ctx, s.routes())
		}

		ended := began
		for ended == http.StatusAccepted || ended == http.StatusServiceUnavailable {
			time.Sleep(100 * time.Millisecond)
			ended = ask(http.MethodGet, "/payment")
		}
		fmt.Fprintf(out, "%-25s %d %s, then %d %s\n", story.event+":", began, http.StatusText(began), ended, http.StatusText(ended))
	}

	stop()
	background.Wait()
	check(s.payments.Drain(ctx))
}

func printEmail(_ context.Context, _ string, order Order) error {
	_, err := fmt.Println("Please confirm your payment at /orders/" + order.ID)
	return err
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
