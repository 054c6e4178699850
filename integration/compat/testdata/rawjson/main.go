// Rawjson reads the fixtures beside it, which have json.RawMessage values as results, as a step, and as the input of a job,
// with each built-in codec that takes them. It finishes the saga and the job, and prints what it received.
//
//	rawjson POSTGRESQL-URL TABLE
package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"os"
	"time"

	_ "github.com/lib/pq"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec"
	idemsql "github.com/idem-go/idem/drivers/sql"
)

type page[T any] struct{ Items []T }

var (
	ctx    = context.Background()
	charge = json.RawMessage(`{"id":"ch_1"}`)
)

func main() {
	store := must(idemsql.Open(ctx, must(sql.Open("postgres", os.Args[1])), idemsql.WithTable(os.Args[2])))
	for _, c := range []codec.Codec{codec.MessagePack(), codec.JSON()} {
		op := must(idem.New(idem.Alias(c.Name()), store, idem.AtLeastOnce, idem.WithCodec(c),
			idem.WithLeaseTTL(5*time.Second), idem.WithLogger(slog.New(slog.DiscardHandler))))
		result(op, "value", charge)
		result(op, "map", map[string][]json.RawMessage{"charges": {charge}})
		result(op, "generic", page[json.RawMessage]{Items: []json.RawMessage{charge}})
		saga(op)
		job(op)
	}
}

func result[T any](op *idem.Operation, key string, value T) {
	got, err := idem.Execute(ctx, key, func(context.Context) (T, error) {
		return value, fmt.Errorf("%s ran again", key)
	}, idem.On(op), idem.WithFingerprint(value))
	fmt.Printf("%s: %s, %v\n", key, must(json.Marshal(got)), err)
}

func saga(op *idem.Operation) {
	got, err := idem.Execute(ctx, "saga", func(ctx context.Context) (string, error) {
		charged, err := idem.Step(ctx, "charge", func(context.Context) (json.RawMessage, error) {
			return nil, errors.New("the step ran again")
		})
		return string(charged), err
	}, idem.On(op))
	fmt.Printf("saga: %s, %v\n", got, err)
}

func job(op *idem.Operation) {
	received := make(chan json.RawMessage, 1)
	keyOf := func(json.RawMessage) (string, error) { return "event", nil }
	must(idem.Later(op, "publish", keyOf, func(_ context.Context, event json.RawMessage) error {
		received <- event
		return nil
	}, idem.WithoutFingerprint()))

	// The job is due after a backoff. The limit only ends the wait for one that can't be read.
	for start := time.Now(); len(received) == 0; time.Sleep(100 * time.Millisecond) {
		if time.Since(start) > 2*time.Minute {
			log.Fatal("the job didn't run")
		}
		check(op.ResumeOnce(ctx))
	}
	fmt.Printf("job: %s\n", <-received)
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
