package idemredis

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/wait"
)

const (
	// laneTimeout doesn't depend on the renewals' deadlines, because a timeout closes the
	// connection, and opening another takes long on a flooded server.
	laneTimeout = 20 * time.Second

	// maxRenewalsPerScript limits how long one script keeps the server busy.
	maxRenewalsPerScript = 1000
)

// renewalLane keeps leases during a flood by sending renewals over a connection that has no queue of
// claims. Redis serves its connections in turn, so they wait for one turn instead of the whole queue.
//
// It sends one pipeline at a time, and so borrows at most one connection to each server.
type renewalLane struct {
	store      *Store
	client     rueidisClient
	overtookAt atomic.Int64 // in seconds since 1970

	mu      sync.Mutex
	waiting []*laneRenewal
	sending bool
}

type laneRenewal struct {
	key       string
	args      []string
	abandoned <-chan struct{}
	result    chan driver.RenewResult // closed without a value unless the lease was renewed

	needsOwnScript bool // a shared script didn't renew it, perhaps because it's in another shard or slot
}

// newRenewalLane returns nil unless the store uses rueidis, because other clients have no
// connections that claims don't use.
func newRenewalLane(s *Store) *renewalLane {
	client, ok := s.client.(rueidisClient)
	if !ok {
		return nil
	}
	client.usesBlockingPool = true
	return &renewalLane{store: s, client: client}
}

// isUsable is false if a hook may choose tenants, because the lane's requests have no caller's context.
func (l *renewalLane) isUsable() bool { return l != nil && !l.client.tenantRouting.Varies() }

func (l *renewalLane) noteOvertaking() { l.overtookAt.Store(time.Now().Unix()) }

func (l *renewalLane) overtookWithin(d time.Duration) bool {
	return time.Since(time.Unix(l.overtookAt.Load(), 0)) < d
}

// add queues a renewal, which is dropped if ctx is done before its turn.
func (l *renewalLane) add(ctx context.Context, p *driver.RenewParams) <-chan driver.RenewResult {
	r := &laneRenewal{key: l.store.redisKey(p.Key), args: renewArgs(p), abandoned: ctx.Done(), result: make(chan driver.RenewResult, 1)}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiting = append(l.waiting, r)
	if !l.sending {
		l.sending = true
		go l.sendUntilIdle() //nolint:contextcheck // the pipeline belongs to no caller
	}
	return r.result
}

func (l *renewalLane) sendUntilIdle() {
	for renewals := l.take(nil); len(renewals) > 0; {
		renewals = l.take(l.send(renewals))
	}
}

// take returns the renewals for the next pipeline, and marks the lane as idle if there are none.
func (l *renewalLane) take(again []*laneRenewal) []*laneRenewal {
	l.mu.Lock()
	defer l.mu.Unlock()
	renewals := slices.DeleteFunc(append(again, l.waiting...), (*laneRenewal).dropIfAbandoned)
	l.waiting, l.sending = nil, len(renewals) > 0
	return renewals
}

func (r *laneRenewal) dropIfAbandoned() bool {
	select {
	case <-r.abandoned:
		close(r.result)
		return true
	default:
		return false
	}
}

// send sends one pipeline, and returns the renewals that need another attempt in scripts of their own.
func (l *renewalLane) send(renewals []*laneRenewal) (again []*laneRenewal) {
	ctx, cancel := context.WithTimeout(context.Background(), laneTimeout)
	defer cancel()
	groups := l.groupByScript(renewals)
	requests := make([]scriptRequest, len(groups))
	for i, group := range groups {
		requests[i] = renewManyRequest(group)
	}
	replies, err := wait.Recovering(func() ([]Reply, error) { return sendScripts(ctx, l.client, requests), nil })
	if err != nil {
		replies = slices.Repeat([]Reply{{Err: err}}, len(groups))
	}

	for i, group := range groups {
		all, _ := parseScriptReply(replies[i])
		for j, r := range group {
			switch res, err := parseRenewResult(all.replyAt(j)); {
			case err == nil:
				r.result <- res
			case len(group) > 1:
				r.needsOwnScript = true
				again = append(again, r)
			default:
				close(r.result)
			}
		}
	}
	return again
}

func (l *renewalLane) groupByScript(renewals []*laneRenewal) (groups [][]*laneRenewal) {
	var shared []*laneRenewal
	mayShare := !l.client.isCluster()
	for _, r := range renewals {
		if mayShare && !r.needsOwnScript {
			shared = append(shared, r)
		} else {
			groups = append(groups, []*laneRenewal{r})
		}
	}
	return slices.AppendSeq(groups, slices.Chunk(shared, maxRenewalsPerScript))
}

func renewManyRequest(renewals []*laneRenewal) scriptRequest {
	keys, args := make([]string, 0, len(renewals)), make([]string, 0, 2*len(renewals))
	for _, r := range renewals {
		keys = append(keys, r.key)
		args = append(args, r.args...)
	}
	return renewManyScript.requestWithKeys(keys, args...)
}
