package main

import (
	"context"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
)

type job struct {
	Key   string
	Event event
}

type inbox struct {
	deliveries, jobs *idem.Operation

	ship    func(ctx context.Context, key, order string) error
	enqueue func(context.Context, job) error
}

// newInbox records each payment and then calls another service, which deduplicates by key. If that
// service rejects a request permanently, have ship return idem.Permanent(err), which makes the job a
// dead letter. All other errors are retried indefinitely.
//
// In run, replace the route with these lines, and add in.jobs.Drain(grace) as the last argument to
// errors.Join:
//
//	in, err := newInbox(store, deliveries, ship)
//	handler, err := receive(deliveries, in.accept)
//	go func() { failed <- in.jobs.Resume(ctx) }() // retries the jobs that failed or crashed
func newInbox(
	store driver.Driver, deliveries *idem.Operation,
	ship func(ctx context.Context, key, order string) error,
) (in *inbox, err error) {
	in = &inbox{deliveries: deliveries, ship: ship}
	in.jobs, err = idem.New("inbox", store, idem.AtLeastOnce,
		idem.WithRetention(31*24*time.Hour)) // longer than any outage, and than a dead letter waits
	if err != nil {
		return nil, err
	}
	key := idem.KeyOf(func(j job) string { return j.Key })
	in.enqueue, err = idem.Later(in.jobs, "process", key, in.process,
		idem.WithUniqueKeys(), idem.WithoutFingerprint()) // each delivery enqueues only one job
	if err != nil {
		return nil, err
	}
	return in, nil
}

// accept stores a job in the delivery's transaction.
func (in *inbox) accept(ctx context.Context, e event) error {
	if e.Type != "paid" {
		return book(ctx, e) // such an event needs no job
	}
	delivery, _ := idem.FromContext(ctx)
	return in.enqueue(ctx, job{Key: delivery.StepKey("job"), Event: e})
}

// process is the job handler. It can run more than once. If an outage can outlast the other
// service's memory of a key, give in.jobs a rerun window, or the order can be shipped twice.
func (in *inbox) process(ctx context.Context, j job) error {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()

	_, err := idem.StepOn(ctx, in.deliveries, "book", func(ctx context.Context) (struct{}, error) {
		return struct{}{}, book(ctx, j.Event)
	})
	if err != nil {
		return err
	}
	attempt, _ := idem.FromContext(ctx)
	return in.ship(ctx, attempt.StepKey("ship"), j.Event.Order)
}
