// Command resume shows how idem finishes a payment after its server is killed partway through.
//
//	go run ./examples/resume
//
// The program starts a server that charges the card and then kills itself. A second server finds
// the unfinished payment and runs the remaining steps, and only then does the client retry.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/jmoiron/sqlx"
	_ "modernc.org/sqlite"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
)

// shortLease lets the second server take over soon after the crash, which keeps the demonstration
// short.
const shortLease = 2 * time.Second

// Order is the input of a payment. It is stored until the payment is finished.
type Order struct {
	ID    string
	Cents int
}

// server is one of the two payment servers.
type server struct {
	charge   func(ctx context.Context, key string, o Order) (chargeID string, err error)
	send     func(ctx context.Context, service, key, request string) (id string, err error)
	name     string
	payments *idem.Operation
	payOnce  func(context.Context, Order) (string, error)
	finished chan struct{} // receives a value when a payment has finished
}

func main() {
	if err := run(context.Background(), os.Args[1:]); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, args []string) error {
	if len(args) == 1 { // this is the first server
		s, err := newServer(ctx, "server 1", args[0], shortLease)
		if err != nil {
			return err
		}
		_, err = s.payOnce(ctx, Order{ID: "order-7", Cents: 500})
		return err
	}
	dir, err := os.MkdirTemp("", "idem")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	file := filepath.Join(dir, "payments.db")
	if err := killedServer(ctx, file); err != nil {
		return err
	}
	s, err := newServer(ctx, "server 2", file, shortLease)
	if err != nil {
		return err
	}
	return s.finish(ctx)
}

// killedServer runs the first server until it is killed.
func killedServer(ctx context.Context, file string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	first := exec.CommandContext(ctx, self, file) //nolint:gosec // the program starts itself
	first.Stdout, first.Stderr = os.Stdout, os.Stderr
	if err := first.Run(); err == nil {
		return errors.New("the first server was not killed")
	}
	fmt.Println("          server 1 crashed, and no one retries order-7")
	return nil
}

func newServer(ctx context.Context, name, file string, lease time.Duration) (*server, error) {
	db, err := sqlx.Open("sqlite", idemsql.SQLiteDSN(file))
	if err != nil {
		return nil, err
	}
	store, err := idemsql.Open(ctx, db)
	if err != nil {
		return nil, err
	}
	return newServerOn(store, name, lease)
}

func newServerOn(store driver.Driver, name string, lease time.Duration) (s *server, err error) {
	s = &server{name: name, finished: make(chan struct{}, 1)}
	s.charge = s.printCharge
	s.send = s.printRequest
	s.payments, err = idem.New("payments", store, idem.AtLeastOnce, idem.WithLeaseTTL(lease),
		idem.WithRetention(30*24*time.Hour), // longer than anyone retries
		idem.WithRerunWindow(23*time.Hour),  // an hour less than the provider remembers a key
		idem.WithObserver(idem.Observer{End: func(context.Context, idem.Info, error, time.Duration) { s.finished <- struct{}{} }}))
	if err != nil {
		return nil, err
	}
	s.payOnce, err = idem.Wrap(s.payments, "pay", idem.KeyOf(func(o Order) string { return o.ID }), s.pay,
		idem.Resumable(), idem.WithInputFingerprint())
	return s, err
}

// pay has three steps. If it runs again, idem skips the ones that already finished.
func (s *server) pay(ctx context.Context, o Order) (string, error) {
	chargeID, err := idem.Step(ctx, "charge", func(ctx context.Context) (string, error) {
		attempt, _ := idem.FromContext(ctx)
		return s.charge(ctx, attempt.StepKey("send"), o)
	})
	if err != nil {
		return "", err
	}

	if s.name == "server 1" {
		die()
	}
	if _, err := s.step(ctx, "order", fmt.Sprintf("creates %s, which was paid with %s", o.ID, chargeID)); err != nil {
		return "", err
	}
	if _, err := s.step(ctx, "mail", "mails the receipt"); err != nil {
		return "", err
	}
	return "paid with " + chargeID, nil
}

// step sends a request to a service. It includes a key because a step runs again if the process
// crashes during it.
func (s *server) step(ctx context.Context, service, request string) (string, error) {
	return idem.Step(ctx, service, func(ctx context.Context) (string, error) {
		attempt, _ := idem.FromContext(ctx)
		return s.send(ctx, service, attempt.StepKey("send"), request)
	})
}

// printCharge stands for the payment provider.
func (s *server) printCharge(_ context.Context, _ string, o Order) (string, error) {
	s.sayf("charges %d cents for %s", o.Cents, o.ID)
	return "ch_1", nil
}

// printRequest stands for the other services.
func (s *server) printRequest(_ context.Context, service, _, request string) (string, error) {
	s.sayf("%s", request)
	return service[:2] + "_1", nil
}

// die kills this process.
func die() {
	if self, err := os.FindProcess(os.Getpid()); err == nil {
		_ = self.Kill()
	}
	select {}
}

func (s *server) sayf(format string, args ...any) { fmt.Printf(s.name+": "+format+"\n", args...) }

// finish resumes unfinished payments until one completes, and then repeats the client's request,
// which receives the stored result.
func (s *server) finish(ctx context.Context) error {
	s.sayf("looks for unfinished payments")
	resuming, stop := context.WithCancel(ctx)
	over := make(chan error, 1)
	go func() { over <- s.payments.Resume(resuming) }()
	<-s.finished
	stop()
	if err := <-over; err != nil {
		return err
	}
	answer, err := s.payOnce(ctx, Order{ID: "order-7", Cents: 500})
	fmt.Printf("          the client returns and receives %q\n", answer)
	return err
}
