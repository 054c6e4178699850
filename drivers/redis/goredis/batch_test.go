package idemgoredis_test

import (
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/idem-go/idem/driver"
)

func TestCallsThatShareAPipelineGetTheirOwnReplies(t *testing.T) {
	t.Parallel()
	store := open(t, dial(t, standalone(t)))
	var all sync.WaitGroup
	for i := range 200 {
		all.Go(func() {
			p := claimOf(strconv.Itoa(i))
			p.Owner = p.Key.ID
			if res, err := store.Claim(t.Context(), p); err != nil || res.Decision != driver.DecisionClaimed {
				t.Errorf("got %v, %v, want a claim", res.Decision, err)
			}
			if res, err := store.Claim(t.Context(), claimOf(p.Key.ID)); err != nil || res.Owner != p.Owner {
				t.Errorf("got the owner %q, %v, want %q", res.Owner, err, p.Owner)
			}
		})
	}
	all.Wait()
}

func TestEachCallOfAPipelineLearnsOfARefusedConnection(t *testing.T) {
	t.Parallel()
	options := standalone(t)
	options.DB = 99999
	store := open(t, dial(t, options))
	var all sync.WaitGroup
	for i := range 20 {
		all.Go(func() {
			if _, err := store.Claim(t.Context(), claimOf(strconv.Itoa(i))); err == nil || !strings.Contains(err.Error(), "DB index") {
				t.Errorf("got %v, want the server's error about the DB index", err)
			}
		})
	}
	all.Wait()
}
