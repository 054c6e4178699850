package idemredis_test

import (
	"context"
	"testing"

	"github.com/redis/rueidis"

	idemredis "github.com/idem-go/idem/drivers/redis"
	"github.com/idem-go/idem/internal/testenv/suites/latecall"
)

func TestLateRequestFreesNoRunningKey(t *testing.T) {
	t.Parallel()
	withReplica := func(tb testing.TB) rueidis.ClientOption {
		tb.Helper()
		_, master := pair(tb)
		return master.options()
	}

	for name, row := range map[string]struct {
		server func(testing.TB) rueidis.ClientOption
		waits  []idemredis.Option
	}{
		"without waits":         {standalone, nil},
		"waiting for a replica": {withReplica, []idemredis.Option{idemredis.WithWaitReplicas(1, patience)}},
		"waiting for the disk":  {valkey, []idemredis.Option{idemredis.WithWaitAOF(patience)}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := row.server(t)
			for _, claimant := range latecall.Claimants {
				for _, delay := range latecall.Delays {
					t.Run(claimant.Name+"/"+delay.Name, func(t *testing.T) {
						t.Parallel()
						network := latecall.NewNetwork(t, server.InitAddress[0])
						o := server
						o.InitAddress, o.ForceSingleClient = []string{network.Addr}, true
						claimant.CheckLateRequests(t, setupOn(t, unsharedConnections{dial(t, o)}, row.waits...).Store, network, delay)
					})
				}
			}
		})
	}
}

// unsharedConnections sends each request over a connection of its own, so that later requests can
// overtake one that hangs. rueidis's shared connections allow that only by chance, because it picks
// one of them at random.
type unsharedConnections struct{ rueidis.Client }

func (c unsharedConnections) Do(ctx context.Context, command rueidis.Completed) rueidis.RedisResult {
	conn, release := c.Dedicate()
	defer release()
	return conn.Do(ctx, command)
}
