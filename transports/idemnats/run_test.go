package idemnats_test

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/idem-go/idem/transports/idemnats"
	"github.com/idem-go/idem/transports/idemqueue"
)

const maxDeliver = 3

var (
	errArchiveDown  = errors.New("the archive is down")
	errDisconnected = errors.New("the connection is closed")
)

type fakeMessage struct {
	jetstream.Msg

	delivery     uint64
	termErr      error
	terms, naks  atomic.Int32
	storeFailure atomic.Int32 // how many more attempts to store it fail
}

func failingToStore(times int32) *fakeMessage {
	m := &fakeMessage{delivery: 1}
	m.storeFailure.Store(times)
	return m
}

func (m *fakeMessage) Metadata() (*jetstream.MsgMetadata, error) {
	return &jetstream.MsgMetadata{NumDelivered: m.delivery}, nil
}

func (*fakeMessage) InProgress() error                  { return nil }
func (m *fakeMessage) Term() error                      { m.terms.Add(1); return m.termErr }
func (m *fakeMessage) NakWithDelay(time.Duration) error { m.naks.Add(1); return nil }

// fakeRun is a call of Run with one worker, for which every message is a dead letter.
type fakeRun struct {
	jetstream.Consumer

	messages chan *fakeMessage // closing it disconnects the consumer
	stopped  <-chan struct{}
	stop     func()
	result   chan error
	current  atomic.Pointer[fakeMessage]
}

func startRun(t *testing.T) *fakeRun {
	t.Helper()
	ctx, stop := context.WithCancel(idemqueue.ContextWithLogger(t.Context(), slog.New(slog.DiscardHandler)))
	r := &fakeRun{messages: make(chan *fakeMessage), stopped: ctx.Done(), stop: stop, result: make(chan error, 1)}
	decline := func(context.Context, jetstream.Msg) idemqueue.Decision {
		return idemqueue.Decision{Action: idemqueue.DeadLetter}
	}
	go func() {
		r.result <- idemnats.Run(ctx, r, 1, decline, func(context.Context, jetstream.Msg, error) error {
			if r.current.Load().storeFailure.Add(-1) >= 0 {
				return errArchiveDown
			}
			return nil
		})
	}()
	t.Cleanup(func() { time.Sleep(time.Minute) })
	return r
}

func (*fakeRun) CachedInfo() *jetstream.ConsumerInfo {
	return &jetstream.ConsumerInfo{Config: jetstream.ConsumerConfig{AckWait: time.Hour, MaxDeliver: maxDeliver}}
}

func (r *fakeRun) Messages(...jetstream.PullMessagesOpt) (jetstream.MessagesContext, error) {
	return fakeMessages{run: r}, nil
}

// deliver returns once the worker has nothing more to do for now.
func (r *fakeRun) deliver(m *fakeMessage) *fakeMessage {
	r.current.Store(m)
	r.messages <- m
	synctest.Wait()
	return m
}

// disconnect reports whether the worker was free to notice.
func (r *fakeRun) disconnect() bool {
	close(r.messages)
	synctest.Wait()
	return len(r.result) == 1
}

type fakeMessages struct {
	jetstream.MessagesContext

	run *fakeRun
}

func (fakeMessages) Stop() {}

func (f fakeMessages) Next(...jetstream.NextOpt) (jetstream.Msg, error) {
	select {
	case m, ok := <-f.run.messages:
		if ok {
			return m, nil
		}
	case <-f.run.stopped:
	}
	return nil, errDisconnected
}

func TestStoppingRunWaitsForADeadLetterThatCanStillBeStored(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := startRun(t)
		m := r.deliver(failingToStore(4))
		r.stop()
		if err := <-r.result; err != nil || m.terms.Load() != 1 {
			t.Errorf("got %v after %d calls of Term, want nil after 1", err, m.terms.Load())
		}
	})
}

func TestFailingRunGivesUpItsDeadLettersEvenAfterManyOthers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := startRun(t)
		const mostThatMayWait = 1000
		for range mostThatMayWait {
			r.deliver(failingToStore(1))
			time.Sleep(time.Minute)
		}

		m := r.deliver(failingToStore(100))
		if !r.disconnect() {
			t.Fatal("Run is still waiting for the dead letter")
		}
		if err := <-r.result; !errors.Is(err, errDisconnected) || m.naks.Load() != 1 {
			t.Errorf("got %v after %d calls of Nak, want the connection's error after 1", err, m.naks.Load())
		}
	})
}

func TestWorkerWaitsUntilALastDeliveryIsStored(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r, m := startRun(t), failingToStore(4)
		m.delivery = maxDeliver
		r.deliver(m)
		if gaveUp := r.disconnect(); gaveUp || !errors.Is(<-r.result, errDisconnected) || m.terms.Load() != 1 {
			t.Errorf("got %d calls of Term and %d of Nak, want only one of Term", m.terms.Load(), m.naks.Load())
		}
	})
}

func TestRunReportsThatItCannotSettleADeadLetter(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r, m := startRun(t), failingToStore(0)
		m.termErr = errors.New("no responders")
		r.deliver(m)
		r.stop()
		if err := <-r.result; !errors.Is(err, m.termErr) {
			t.Errorf("got %v, want %v", err, m.termErr)
		}
	})
}
