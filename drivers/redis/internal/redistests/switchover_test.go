package redistests_test

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/rueidis"

	"github.com/idem-go/idem/driver"
	idemredis "github.com/idem-go/idem/drivers/redis"
	"github.com/idem-go/idem/internal/testenv"
)

// movingAddress leads new connections to one server and leaves open ones alone, as a DNS name does.
type movingAddress struct {
	server atomic.Pointer[server]
}

// dial returns a client with four shared connections, which is the default on four or more cores.
func (a *movingAddress) dial(t testing.TB, pooled bool) rueidis.Client {
	t.Helper()
	o := a.server.Load().options()
	o.PipelineMultiplex, o.DisableAutoPipelining = 2, pooled
	o.DialCtxFn = func(ctx context.Context, _ string, d *net.Dialer, _ *tls.Config) (net.Conn, error) {
		return d.DialContext(ctx, "tcp", a.server.Load().addr())
	}
	return dial(t, o)
}

// demote makes the server a replica of a master that doesn't exist.
func (s *server) demote() {
	s.t.Helper()
	do(s.t, s.dial(), "REPLICAOF", "127.0.0.1", strconv.Itoa(testenv.Port(s.t)))
}

// claimMany claims 200 new keys, eight at a time, and returns how many claims failed.
func (b *bundle) claimMany(name string) int64 {
	var failed atomic.Int64
	var wg sync.WaitGroup
	for worker := range 8 {
		wg.Go(func() {
			for i := range 25 {
				if b.tryClaim(claimOf(name+strconv.Itoa(worker*100+i))) != nil {
					failed.Add(1)
				}
			}
		})
	}
	wg.Wait()
	return failed.Load()
}

func TestStoreFollowsASwitchoverBehindOneAddress(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		pooled bool
		opts   []idemredis.Option
	}{
		"shared connections":    {},
		"DisableAutoPipelining": {pooled: true},
		"WithWaitReplicas":      {opts: []idemredis.Option{idemredis.WithWaitReplicas(1, time.Minute)}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			old, next := spawn(t, "--repl-diskless-sync-delay", "0"), spawn(t, "--repl-diskless-sync-delay", "0")
			if tc.opts != nil {
				for _, master := range []*server{old, next} {
					spawn(t, "--replicaof", "127.0.0.1", strconv.Itoa(master.port))
				}
			}
			var address movingAddress
			address.server.Store(old)
			store, err := idemredis.New(address.dial(t, tc.pooled), tc.opts...)
			testenv.Must(t, err)
			s := &bundle{Store: store, t: t, prefix: idemredis.DefaultPrefix}
			if failed := s.claimMany("before"); failed > 0 {
				t.Fatalf("%d claims failed before the switchover", failed)
			}

			old.demote()
			address.server.Store(next)
			s.claimMany("during")
			s.claimMany("shortly after") // the first 200 may all fail while the client reconnects
			if failed := s.claimMany("after"); failed > 0 {
				t.Errorf("%d claims still failed after the switchover", failed)
			}
		})
	}
}

// The replica may be an old master that hasn't received the claim yet.
func TestReplicaDoesNotSayThatAClaimIsLost(t *testing.T) {
	t.Parallel()
	replica := spawn(t)
	replica.demote()
	open := func() *idemredis.Store { // each refusal closes a connection, so each request gets its own client
		s, err := idemredis.New(replica.dial())
		testenv.Must(t, err)
		return s
	}

	p := claimOf("elsewhere")
	_, completing := open().Complete(t.Context(), completionOf(p, "x"))
	_, renewing := open().Renew(t.Context(), driver.RenewParams{Key: p.Key, Token: p.Token, Lease: time.Minute})
	_, releasing := open().Release(t.Context(), driver.ReleaseParams{Key: p.Key, Token: p.Token, Keep: time.Hour})
	for _, err := range []error{completing, renewing, releasing} {
		if !errors.Is(err, driver.ErrConflict) {
			t.Errorf("got %v, want ErrConflict", err)
		}
	}
}
