//go:build unix

package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem/internal/base/wait"
	"github.com/idem-go/idem/internal/testenv"
)

func TestMinimalConsumerSkipsDuplicatesAndKeepsBadMessages(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessAll(t, "it builds a program")
	d := deploy(t)
	program := filepath.Join(t.TempDir(), "bootstrap")
	if output, err := exec.CommandContext(t.Context(), "go", "build", "-o", program, "./minimal").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, output)
	}

	const book = `{"id": "1", "item": "book"}`
	in := startProgram(t, program, d.env)
	for range 2 {
		if got := failedItems(t, in.invoke(batchOf("shipments", book, "not JSON", book, `{"item": "no ID"}`), noTimeout)); got != "1 3" {
			t.Errorf("got the failed items %q, want 1 and 3", got)
		}
	}
	if got := strings.Count(in.log(), `shipping "book"`); got != 1 {
		t.Errorf("the book was shipped %d times, want once", got)
	}
}

func TestDirectInvocationNamesItsErrorsTheSameWayInAReplay(t *testing.T) {
	t.Parallel()
	d := deploy(t)
	d.onEffect(func(*http.Request, effect) { panic(http.ErrAbortHandler) })
	in := d.start("direct")
	errorType := func(event string) string {
		var failure struct {
			ErrorType string `json:"errorType"`
		}
		testenv.Must(t, json.Unmarshal([]byte(in.invoke(json.RawMessage(event), noTimeout).body), &failure))
		return failure.ErrorType
	}

	for _, c := range []struct{ event, want string }{
		{orderFor(declinedAccount), "CardDeclined"},
		{strings.Replace(orderFor(declinedAccount), "500", "7", 1), "InvalidOrder"},
		{`{"id": "no-amount", "account": "alice"}`, "InvalidOrder"},
		{`{}`, "InvalidOrder"},
		{orderFor("unlucky"), "Pending"},
	} {
		for range 2 {
			var got string
			d.retryUntil("the store responds in time", func() bool { // on a slow machine, any call can be pending
				got = errorType(c.event)
				return got != "Pending" || c.want == "Pending"
			})
			if got != c.want {
				t.Errorf("%s: got the error type %q, want %q", c.event, got, c.want)
			}
		}
	}
}

func TestConcurrentInvocationsInOneProcessLeaveNoWorkBehind(t *testing.T) {
	t.Parallel()
	const customers = 4
	d := deployInRealTime(t)
	in := startInstance(t, append([]string{"TRIGGER=direct", fmt.Sprint("AWS_LAMBDA_MAX_CONCURRENCY=", customers)}, d.env...))
	go func() {
		for {
			select {
			case <-in.idle: // such a process isn't frozen while it waits for invocations
			case <-in.exited:
				return
			}
		}
	}()

	// Each charge waits until all invocations are running.
	charging, proceed := make(chan struct{}), make(chan struct{})
	d.onEffect(func(r *http.Request, e effect) {
		if e.path == receipts {
			wait.Sleep(r.Context(), 500*time.Millisecond) // outlasts an invocation that doesn't drain
			return
		}
		select {
		case charging <- struct{}{}:
			<-proceed
		case <-proceed:
		}
	})
	for i := range customers {
		in.begin(json.RawMessage(orderFor(fmt.Sprint("customer-", i))), noTimeout)
		select {
		case <-charging:
		case got := <-in.results:
			close(proceed)
			t.Fatalf("got %+v before all customers were being charged", got)
		case <-in.exited:
			close(proceed)
			t.Fatal("the process exited before all customers were being charged")
		}
	}
	close(proceed)

	for range customers {
		select {
		case got := <-in.results:
			if got.ending != responded {
				t.Errorf("got %+v, want a response", got)
			}
		case <-in.exited:
			t.Fatal("the process exited before its last response")
		}
	}
	if d.hasUnfinishedJobs() {
		t.Error("a job is unfinished after the last response")
	}
	for i := range customers {
		d.wantOneTopUp(fmt.Sprint("customer-", i))
	}
}
