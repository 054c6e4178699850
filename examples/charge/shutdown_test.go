package main

// This test checks the example itself, so leave it out of your copy.

import (
	"bufio"
	"context"
	"database/sql"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/suites/crowd"
)

const (
	stoppedServer testenv.Child[string] = "IDEM_TEST_CHARGE_SHUTDOWN" // its task is the database's URL

	ordersAtShutdown = 20
)

// serveUntilStopped prints its address, and then a line for each request to the provider, which doesn't
// respond until the server is shutting down.
func serveUntilStopped(url string) error {
	ctx := context.Background()
	db := must(sql.Open("pgx", url))
	db.SetMaxOpenConns(10)
	server := &http.Server{Addr: "127.0.0.1:0", ReadTimeout: time.Minute, BaseContext: func(listener net.Listener) context.Context {
		fmt.Println(listener.Addr())
		return ctx
	}}

	stopping, stop := context.WithCancel(ctx)
	s := &shop{db: db, client: chargeOnly(func(ctx context.Context, key string, order Order) (Receipt, error) {
		fmt.Println(order.ID)
		<-stopping.Done()
		return chargeInTable(ctx, db, key, order)
	})}
	server.RegisterOnShutdown(stop)
	return s.serve(ctx, server)
}

func TestServerFinishesItsPaymentsAfterSIGTERM(t *testing.T) {
	t.Parallel()
	if runtime.GOOS == "windows" {
		t.Skip("Windows has no SIGTERM")
	}
	db := crowd.Postgres(t, killSchema)
	var searchPath string
	testenv.Must(t, db.QueryRowContext(t.Context(), "SELECT current_schema()").Scan(&searchPath))

	server := stoppedServer.Command(t, testenv.Backend(t, testenv.Postgres)+"&search_path="+searchPath)
	server.Stderr = os.Stderr
	lines := bufio.NewScanner(must(server.StdoutPipe()))
	testenv.Must(t, server.Start())
	nextLine := func() string {
		if !lines.Scan() {
			t.Fatalf("the server ended early: %v", server.Wait())
		}
		return lines.Text()
	}
	address := nextLine()

	status := must(http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+address+"/orders/1/payment", http.NoBody))
	status.Header.Set("X-Customer", "ann")
	unpaid, err := http.DefaultClient.Do(status)
	testenv.Must(t, err)
	defer unpaid.Body.Close()
	if body := string(must(io.ReadAll(unpaid.Body))); !strings.Contains(body, "no_record") {
		t.Errorf("got %s %s for the status of an unpaid order, want no_record", unpaid.Status, body)
	}

	var clients sync.WaitGroup
	for i := range ordersAtShutdown {
		clients.Go(func() {
			r := must(http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+address+"/orders/"+strconv.Itoa(i+1)+"/pay", http.NoBody))
			r.Header.Set("X-Customer", "ann")
			response, err := http.DefaultClient.Do(r)
			if err != nil {
				t.Errorf("order %d: %v", i+1, err)
				return
			}
			defer response.Body.Close()
			if response.StatusCode != http.StatusOK {
				t.Errorf("order %d: got %s, want 200 OK", i+1, response.Status)
			}
		})
	}
	for range ordersAtShutdown {
		nextLine()
	}
	testenv.Must(t, server.Process.Signal(syscall.SIGTERM))
	clients.Wait()

	if err := server.Wait(); err != nil {
		t.Errorf("the server exited with %v, want status 0", err)
	}
	crowd.WantNumber(t, db, "SELECT count(*) FROM charges", ordersAtShutdown)
	crowd.WantNumber(t, db, "SELECT count(*) FROM orders WHERE paid", ordersAtShutdown)
}
