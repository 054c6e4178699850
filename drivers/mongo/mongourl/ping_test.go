package mongourl

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/idem-go/idem/internal/testenv"
)

// silentNetwork never completes a connection.
type silentNetwork struct{}

func (silentNetwork) DialContext(ctx context.Context, _, _ string) (net.Conn, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestFirstPingWaitsAsLongAsAConnectionMayTake(t *testing.T) {
	t.Parallel()
	for connectTimeout, want := range map[time.Duration]time.Duration{
		defaultConnectTimeout: firstPingTimeout,
		25 * time.Second:      25 * time.Second,
	} {
		synctest.Test(t, func(t *testing.T) {
			settings := options.Client().SetHosts([]string{"127.0.0.1:1"}).SetDialer(silentNetwork{}).SetConnectTimeout(connectTimeout)
			client, err := mongo.Connect(settings)
			testenv.Must(t, err)
			defer func() { testenv.Must(t, client.Disconnect(t.Context())) }()

			began := time.Now()
			err = pingPrimary(t.Context(), client, settings)
			if waited := time.Since(began); err == nil || waited != want {
				t.Errorf("with a connect timeout of %v, got %v after %v, want an error after %v", connectTimeout, err, waited, want)
			}
		})
	}
}
