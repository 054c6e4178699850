package idemmongo_test

import (
	"bytes"
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"github.com/idem-go/idem/internal/testenv"
)

func TestCommitCannotOvertakeTheAbortOfACancelledCall(t *testing.T) {
	t.Parallel()
	opts := at(t, testenv.Mongo)
	a := newApp(t, opts.SetDialer(slowAborts{}))

	ctx, session := a.begin()
	short, cancel := context.WithCancel(ctx)
	defer cancel()
	err := call(short, "key", func(ctx context.Context) error {
		defer cancel()
		return errors.Join(a.write("half")(ctx), context.Canceled)
	}, a.exactly)
	wantError(t, err, context.Canceled)

	if session.CommitTransaction(ctx) == nil {
		t.Error("the commit has succeeded, want an error")
	}
	a.wantEffects()
}

// slowAborts dials connections that delay an abort for longer than the engine waits for other
// cancelled requests.
type slowAborts struct{ net.Conn }

func (slowAborts) DialContext(ctx context.Context, network, host string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, host)
	return slowAborts{conn}, err
}

func (s slowAborts) Write(message []byte) (int, error) {
	if bytes.Contains(message, []byte("abortTransaction")) {
		time.Sleep(time.Second)
	}
	return s.Conn.Write(message)
}
