package kafka_test

import (
	"context"
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemkafka"
	"github.com/idem-go/idem/transports/idemqueue"
)

func TestDeadLetterSurvivesAShutdownWhileItCannotBeStored(t *testing.T) {
	t.Parallel()
	g := newGroup(t)
	g.send(t, "order-7")
	client := g.join(t)
	op := stores.Operation(t, "orders", stores.Memory(t), idem.AtMostOnce)
	key := func(r *kgo.Record) (string, error) { return string(r.Value), nil }
	runs, stored := 0, 0
	handle, err := idemqueue.Handler(op, "charge", key, func(context.Context, *kgo.Record) error {
		runs++
		return context.DeadlineExceeded
	}, idem.WithInputFingerprint("Value"))
	testenv.Must(t, err)
	handleOne := func(dead func(context.Context, *kgo.Record, error) error) error {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		return idemkafka.Run(ctx, client, func(ctx context.Context, r *kgo.Record) idemqueue.Decision {
			defer stop()
			return handle(ctx, r)
		}, dead)
	}

	testenv.Must(t, handleOne(func(context.Context, *kgo.Record, error) error { return errors.New("the archive is down") }))
	testenv.Must(t, handleOne(func(context.Context, *kgo.Record, error) error {
		stored++
		return nil
	}))
	if runs != 1 || stored != 1 {
		t.Errorf("got %d runs and %d dead letters, want 1 of each", runs, stored)
	}
}
