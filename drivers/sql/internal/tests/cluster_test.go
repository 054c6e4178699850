package tests_test

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

// loadBalancer connects to the nodes of a cluster in turn.
type loadBalancer struct {
	nodes []string
	turn  atomic.Uint32
}

func (*loadBalancer) Driver() sqldriver.Driver { return &mysql.MySQLDriver{} }

func (b *loadBalancer) Connect(context.Context) (sqldriver.Conn, error) {
	return b.Driver().Open(b.nodes[int(b.turn.Add(1))%len(b.nodes)])
}

func TestEveryNodeOfAClusterSeesClaimsAndOutcomes(t *testing.T) {
	t.Parallel()
	const callers, keys = 12, 25
	db := sql.OpenDB(&loadBalancer{nodes: strings.Fields(testenv.Backend(t, testenv.Galera))})
	defer db.Close()
	db.SetMaxIdleConns(2 * callers)
	setting := func() (value string) {
		const query = "SHOW VARIABLES WHERE Variable_name IN ('wsrep_sync_wait', 'group_replication_consistency')"
		testenv.Must(t, db.QueryRow(query).Scan(new(string), &value))
		return value
	}
	before := setting()
	table := testenv.UniqueName() // it stays, because dropping a table can make a lagging node leave the cluster
	store, err := idemsql.Open(t.Context(), db, idemsql.WithTable(table))
	testenv.Must(t, err)

	for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce, idem.ExactlyOnce} {
		op, err := idem.New("payments", store, g)
		testenv.Must(t, err)
		var runs, failures atomic.Int32
		pay := func(key string) error {
			var held *sql.Conn // makes the completion use another connection than the claim
			err := idem.Do(t.Context(), key, func(ctx context.Context) (err error) {
				runs.Add(1)
				if held == nil {
					held, err = db.Conn(ctx)
				}
				return err
			}, idem.On(op))
			if held != nil {
				_ = held.Close()
			}
			return err
		}
		var wg sync.WaitGroup
		for caller := range callers {
			wg.Go(func() {
				for i := range 2 * keys {
					if err := pay(fmt.Sprint(g, caller, i/2)); err != nil && failures.Add(1) == 1 {
						t.Log(err)
					}
				}
			})
		}
		wg.Wait()
		if runs.Load() != callers*keys || failures.Load() != 0 {
			t.Errorf("%v: got %d runs and %d failures, want %d and none", g, runs.Load(), failures.Load(), callers*keys)
		}
	}
	if after := setting(); after != before {
		t.Errorf("a connection of the pool has the setting %s, want %s as before", after, before)
	}
}
