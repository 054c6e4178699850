package kvtest

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	idemkv "github.com/idem-go/idem/drivers/kv"
	"github.com/idem-go/idem/internal/testenv/fakes/kvmem"
)

// lateReplica is a client whose reads go to a replica that has nothing, once the replica has
// joined.
type lateReplica struct {
	idemkv.Backend
	joinsAt time.Time
}

func (r lateReplica) reader() idemkv.Backend {
	if time.Now().Before(r.joinsAt) {
		return r.Backend
	}
	return &kvmem.Backend{}
}

func (r lateReplica) Get(ctx context.Context, key string) ([]byte, string, error) {
	return r.reader().Get(ctx, key)
}

func (r lateReplica) Scan(ctx context.Context, folder, after string, limit int) ([]string, error) {
	return r.reader().Scan(ctx, folder, after, limit)
}

func openEmpty(testing.TB) idemkv.Backend { return &kvmem.Backend{} }

func TestReplicaThatJoinsLateBreaksTheRulesOnFreshReads(t *testing.T) {
	t.Parallel()
	c := Config{Open: openEmpty, Peer: func(_ testing.TB, b idemkv.Backend) idemkv.Backend {
		return lateReplica{Backend: b, joinsAt: time.Now().Add(8 * time.Second)}
	}}

	var broken []string
	synctest.Test(t, func(t *testing.T) {
		for _, r := range rules {
			if r.run(t, c) != nil {
				broken = append(broken, r.name)
			}
		}
	})
	if want := []string{"get-is-fresh", "scan-is-fresh"}; !slices.Equal(broken, want) {
		t.Errorf("got the broken rules %q, want %q", broken, want)
	}
}

func TestOnlyABackendWithAPeerWaitsForReplicas(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for want, c := range map[time.Duration]Config{
			settlingTime:                     {Open: openEmpty},
			settlingTime + 2*replicaJoinTime: {Open: openEmpty, Peer: func(_ testing.TB, b idemkv.Backend) idemkv.Backend { return b }},
		} {
			began := time.Now()
			for _, r := range rules {
				if err := r.run(t, c); err != nil {
					t.Error(err)
				}
			}
			if got := time.Since(began); got != want {
				t.Errorf("with a peer: %v; the rules waited for %v, want %v", c.Peer != nil, got, want)
			}
		}
	})
}
