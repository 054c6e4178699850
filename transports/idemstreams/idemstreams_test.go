package idemstreams_test

import (
	"bufio"
	"context"
	"errors"
	"math"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/rueidis"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/outage"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemqueue"
	"github.com/idem-go/idem/transports/idemstreams"
)

func open(t *testing.T) idemstreams.Consumer {
	t.Helper()
	o, err := rueidis.ParseURL(testenv.Backend(t, testenv.Redis))
	testenv.Must(t, err)
	client, err := rueidis.NewClient(o)
	testenv.Must(t, err)
	c := idemstreams.Consumer{Client: client, Stream: testenv.UniqueName(), Group: "billing", Name: "one", Idle: 100 * time.Millisecond}
	c.Dead = c.Stream + "_dead"
	t.Cleanup(func() {
		testenv.Must(t, client.Do(context.Background(), client.B().Del().Key(c.Stream, c.Dead).Build()).Error())
		client.Close()
	})
	return c
}

func send(t *testing.T, c idemstreams.Consumer, key string) {
	t.Helper()
	testenv.Must(t, c.Client.Do(t.Context(), c.Client.B().Xadd().Key(c.Stream).Id("*").FieldValue().FieldValue("key", key).Build()).Error())
}

func TestEntriesAreAcknowledgedRetriedOrMoved(t *testing.T) {
	t.Parallel()
	c := open(t)
	for _, key := range []string{"a", "dead", "later", "b"} {
		send(t, c, key)
	}
	seen := map[string]int{}
	began := time.Now()
	ctx, cancel := context.WithCancel(t.Context())
	testenv.Must(t, c.Run(ctx, func(_ context.Context, e idemstreams.Entry) idemqueue.Decision {
		key, err := idemstreams.Field("key")(e)
		testenv.Must(t, err)
		seen[key]++
		switch {
		case key == "dead":
			return idemqueue.Decision{Action: idemqueue.DeadLetter, Err: errors.New("why")}
		case key == "later" && seen[key] == 1:
			return idemqueue.Decision{Action: idemqueue.Retry}
		case key == "later":
			if took := time.Since(began); took < c.Idle-time.Millisecond { // Redis counts whole milliseconds
				t.Errorf("the entry was handled again after %v, want at least %v", took, c.Idle)
			}
			cancel()
		}
		return idemqueue.Decision{Action: idemqueue.Ack}
	}))
	if seen["a"] != 1 || seen["b"] != 1 || seen["dead"] != 1 || seen["later"] != 2 {
		t.Errorf("got the runs %v, want 2 of \"later\" and 1 of the others", seen)
	}
	dead, err := c.Client.Do(t.Context(), c.Client.B().Xrange().Key(c.Dead).Start("-").End("+").Build()).AsXRange()
	if testenv.Must(t, err); len(dead) != 1 || dead[0].FieldValues["key"] != "dead" {
		t.Errorf("got the dead letters %v, want only \"dead\"", dead)
	}
	pending, err := c.Client.Do(t.Context(), c.Client.B().Xpending().Key(c.Stream).Group(c.Group).Build()).ToArray()
	testenv.Must(t, err)
	if n, err := pending[0].AsInt64(); n != 0 || err != nil {
		t.Errorf("%d entries are still pending (%v), want none", n, err)
	}
}

// A dead consumer has left pending entries. All of them fail whenever they are handled, except the
// last one.
func TestFailingEntriesDoNotBlockThoseBehindThem(t *testing.T) {
	t.Parallel()
	c := open(t)
	c.Idle, c.Count = time.Millisecond, 2
	for range 7 {
		send(t, c, "failing")
	}
	send(t, c, "good")
	b := c.Client.B()
	testenv.Must(t, c.Client.Do(t.Context(), b.XgroupCreate().Key(c.Stream).Group(c.Group).Id("0").Build()).Error())
	testenv.Must(t, c.Client.Do(t.Context(), b.Xreadgroup().Group(c.Group, "dead").Streams().Key(c.Stream).Id(">").Build()).Error())
	ctx, cancel := context.WithCancel(t.Context())
	failures := 0
	testenv.Must(t, c.Run(ctx, func(_ context.Context, e idemstreams.Entry) idemqueue.Decision {
		if e.FieldValues["key"] == "good" {
			cancel()
			return idemqueue.Decision{Action: idemqueue.Ack}
		}
		if failures++; failures == 100 {
			t.Error("the last entry was not handled")
			cancel()
		}
		time.Sleep(2 * time.Millisecond) // let the first entries become idle again
		return idemqueue.Decision{Action: idemqueue.Retry}
	}))
}

func TestOutageOfTheStoreUsesUpNoDeliveries(t *testing.T) {
	t.Parallel()
	c := open(t)
	c.Idle = time.Millisecond
	send(t, c, "order-7")
	op := stores.Operation(t, "orders", outage.Of(stores.Memory(t), 3), idem.AtLeastOnce)
	ctx, cancel := context.WithCancel(t.Context())
	handle, err := idemqueue.Handler(op, "charge", idemstreams.Field("key"), func(context.Context, idemstreams.Entry) error {
		defer cancel()
		pending, err := c.Client.Do(t.Context(), c.Client.B().Xpending().Key(c.Stream).Group(c.Group).Start("-").End("+").Count(1).Build()).ToArray()
		testenv.Must(t, err)
		entry, err := pending[0].ToArray()
		testenv.Must(t, err)
		if deliveries, err := entry[3].AsInt64(); deliveries != 1 || err != nil {
			t.Errorf("got %d deliveries, %v, want 1", deliveries, err)
		}
		return nil
	}, idem.WithInputFingerprint("FieldValues"))
	testenv.Must(t, err)
	testenv.Must(t, c.Run(ctx, handle))
}

func TestDeadLetterSurvivesAFailureToMoveIt(t *testing.T) {
	t.Parallel()
	c := open(t)
	send(t, c, "order-7")
	op := stores.Operation(t, "orders", stores.Memory(t), idem.AtMostOnce)
	runs := 0
	handle, err := idemqueue.Handler(op, "charge", idemstreams.Field("key"), func(context.Context, idemstreams.Entry) error {
		runs++
		return context.DeadlineExceeded
	}, idem.WithInputFingerprint("FieldValues"))
	testenv.Must(t, err)
	handleOne := func() error {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		return c.Run(ctx, func(ctx context.Context, e idemstreams.Entry) idemqueue.Decision {
			defer stop()
			return handle(ctx, e)
		})
	}

	testenv.Must(t, c.Client.Do(t.Context(), c.Client.B().Set().Key(c.Dead).Value("not a stream").Build()).Error())
	testenv.Must(t, handleOne())
	testenv.Must(t, c.Client.Do(t.Context(), c.Client.B().Del().Key(c.Dead).Build()).Error())
	testenv.Must(t, handleOne())

	dead, err := c.Client.Do(t.Context(), c.Client.B().Xlen().Key(c.Dead).Build()).AsInt64()
	if testenv.Must(t, err); runs != 1 || dead != 1 {
		t.Errorf("got %d runs and %d dead letters, want 1 of each", runs, dead)
	}
}

func TestFailureOfTheServerEndsTheConsumer(t *testing.T) {
	t.Parallel()
	c := open(t)
	testenv.Must(t, c.Client.Do(t.Context(), c.Client.B().Set().Key(c.Stream).Value("no stream").Build()).Error())
	if err := c.Run(t.Context(), nil); err == nil {
		t.Error("Run returned no error, although the key is not a stream")
	}
}

func TestIDReturnsTheIDOfTheEntry(t *testing.T) {
	t.Parallel()
	key := idemqueue.FirstKey(idemstreams.Field("key"), idemstreams.ID)
	for want, e := range map[string]idemstreams.Entry{
		"k": {ID: "1-0", FieldValues: map[string]string{"key": "k"}}, "1-0": {ID: "1-0"},
	} {
		if got, err := key(e); got != want || err != nil {
			t.Errorf("got the key %q, %v, want %q", got, err, want)
		}
	}
}

func TestConsumerNeedsAStreamForDeadLetters(t *testing.T) {
	t.Parallel()
	err := idemstreams.Consumer{Stream: "orders", Group: "billing", Name: "one"}.Run(t.Context(), nil)
	if err == nil || !strings.Contains(err.Error(), "Dead") {
		t.Error(err)
	}
}

// private returns a consumer on a server of its own, whose settings the test may change.
func private(t *testing.T) idemstreams.Consumer {
	t.Helper()
	testenv.NeedProgram(t, "redis-server")
	port := strconv.Itoa(testenv.Port(t))
	server := exec.CommandContext(t.Context(), "redis-server", "--bind", "127.0.0.1", "--port", port, "--save", "", "--dir", t.TempDir())
	log, err := server.StdoutPipe()
	testenv.Must(t, err)
	testenv.Must(t, server.Start())
	t.Cleanup(func() { _ = server.Wait() })
	for lines := bufio.NewScanner(log); lines.Scan(); {
		if strings.Contains(lines.Text(), "Ready to accept") {
			break
		}
	}

	client, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{"127.0.0.1:" + port}})
	testenv.Must(t, err)
	t.Cleanup(client.Close)
	return idemstreams.Consumer{Client: client, Stream: "orders", Group: "billing", Name: "one", Dead: "dead", Idle: time.Millisecond}
}

func TestConsumerWorksOffATrimmedStreamOnAFullServer(t *testing.T) {
	t.Parallel()
	c := private(t)
	for _, key := range []string{"trimmed", "dead", "good"} {
		send(t, c, key)
	}
	b := c.Client.B()
	for _, command := range []rueidis.Completed{
		b.XgroupCreate().Key(c.Stream).Group(c.Group).Id("0").Build(),
		b.Xreadgroup().Group(c.Group, "gone").Streams().Key(c.Stream).Id(">").Build(),
		b.Xtrim().Key(c.Stream).Maxlen().Threshold("2").Build(),
		b.ConfigSet().ParameterValue().ParameterValue("maxmemory", "1").Build(),
	} {
		testenv.Must(t, c.Client.Do(t.Context(), command).Error())
	}

	ctx, cancel := context.WithCancel(t.Context())
	testenv.Must(t, c.Run(ctx, func(_ context.Context, e idemstreams.Entry) idemqueue.Decision {
		if e.FieldValues["key"] != "good" {
			return idemqueue.Decision{Action: idemqueue.DeadLetter}
		}
		cancel()
		return idemqueue.Decision{Action: idemqueue.Ack}
	}))
	pending, err := c.Client.Do(t.Context(), b.Xpending().Key(c.Stream).Group(c.Group).Start("-").End("+").Count(9).Build()).ToArray()
	if len(pending) != 1 {
		t.Errorf("got %d pending entries (%v), want only the dead letter", len(pending), err)
	}
}

func TestLargestCountWorksOrIsRefusedByTheServer(t *testing.T) {
	t.Parallel()
	c := open(t)
	c.Count = math.MaxInt64
	send(t, c, "a")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	err := c.Run(ctx, func(context.Context, idemstreams.Entry) idemqueue.Decision {
		cancel()
		return idemqueue.Decision{Action: idemqueue.Ack}
	})
	if handled := ctx.Err() != nil; !handled {
		testenv.WantMessage(t, err, "COUNT")
	}
}
