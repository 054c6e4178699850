// Command debits takes payments that don't end right away: 3-D Secure challenges and bank debits. It plays
// four orders against a fake Stripe on the loopback interface, so it needs no account.
//
// Copy shop.go, stripe.go, and shop_test.go, and serve the routes as examples/charge does. They were
// tested only against that fake, so try them in a Stripe sandbox.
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
)

const sampleCustomer = "cus_ann"

func main() { tellStories(context.Background(), os.Stdout) }

func tellStories(ctx context.Context, out io.Writer) {
	dir := must(os.MkdirTemp("", "idem"))
	defer os.RemoveAll(dir)
	db := must(sql.Open("sqlite", idemsql.SQLiteDSN(filepath.Join(dir, "shop.db"))))
	defer db.Close()
	must(db.ExecContext(ctx, schema))

	fake := new(fakeStripe)
	api := httptest.NewServer(fake.routes())
	defer api.Close()
	s := &shop{db: db, stripe: newClient(api.URL, api.Client()), webhookSecret: dummyWebhookSecret}
	check(s.setUp(ctx, must(idemsql.Open(ctx, db))))
	site := httptest.NewServer(s.routes())
	defer site.Close()

	resuming, stop := context.WithCancel(ctx)
	var background sync.WaitGroup
	background.Go(func() { check(s.payments.Resume(resuming)) })

	send := func(r *http.Request) int {
		r.Header.Set("X-Customer", sampleCustomer)
		response, err := site.Client().Do(r)
		check(err)
		defer response.Body.Close()
		return response.StatusCode
	}
	for _, story := range []struct{ order, method, event, status string }{
		{"order-1", challengedCard, "Ann passes 3-D Secure", "succeeded"},
		{"order-2", challengedCard, "She cancels instead", ""},
		{"order-3", bankAccount, "Her bank pays a debit", "succeeded"},
		{"order-4", bankAccount, "Her bank refuses a debit", "requires_payment_method"},
	} {
		ask := func(method, path string) int {
			return send(must(http.NewRequestWithContext(ctx, method, site.URL+"/orders/"+story.order+path, http.NoBody)))
		}
		addOrder(ctx, db, story.order, story.method)
		began := ask(http.MethodPost, "/pay")
		if story.status == "" {
			ask(http.MethodPost, "/cancel")
		} else {
			send(fake.moveOn(ctx, story.order, story.status, site.URL))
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

func addOrder(ctx context.Context, db *sql.DB, id, method string) {
	must(db.ExecContext(ctx, "INSERT INTO orders (id, customer, method, cents) VALUES ($1, $2, $3, 900)", id, sampleCustomer, method))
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
