package programs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/driverkit/enlist"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestNestingPrograms(t *testing.T) {
	t.Parallel()
	// Leases are in memory, because SQLite allows none inside a transaction.
	places := []driver.Driver{stores.Memory(t), allstores.Open(t, testenv.SQLite), allstores.Open(t, testenv.SQLite)}

	first := cmp.Or(*seedFlag, 1)
	for n := range cmp.Or(*countFlag, testenv.Size(150, 5_000)) {
		seed := first + uint64(n)
		random := rand.New(rand.NewPCG(seed, 0))
		root := newNode(random, "request", nesting{})
		policy := []idem.FailurePolicy{idem.PolicyRelease, idem.PolicyCache}[random.IntN(2)]
		playNesting(t, places, strconv.FormatUint(seed, 10), root, policy)
		if t.Failed() {
			t.Fatalf("seed %d, with the policy %v under ExactlyOnce:\n%s", seed, policy, root)
		}
	}
}

// form says how a node is called.
type form string

const (
	asCall        form = "call"
	asStep        form = "step"
	asBooking     form = "StepOn"
	asJob         form = "job"
	asAfterCommit form = "AfterCommit"
)

// node is a function of a program that has a single thread. It passes its keys on, calls its
// children, and fails if it has to.
type node struct {
	path     string
	form     form
	place    int // the index of the store; above 0, the operation is ExactlyOnce
	children []*node
	failure  error // of its first run
}

// nesting says which transactions are around a node.
type nesting struct {
	depth   int
	visible int   // the place of the transaction that the node can join; 0: none
	open    []int // the places of all of them
}

func newNode(r *rand.Rand, path string, around nesting) *node {
	n := &node{path: path, form: asCall, place: r.IntN(3)}
	if around.depth > 0 {
		n.form = []form{asCall, asStep, asBooking, asBooking, asJob, asAfterCommit}[r.IntN(6)]
	}
	if n.place != around.visible && slices.Contains(around.open, n.place) { // it would wait for the transaction around it
		n.place = around.visible
	}
	if n.form == asBooking && n.place == 0 || n.form == asAfterCommit && around.visible == 0 {
		n.form = asStep
	}

	inside := nesting{depth: around.depth + 1, visible: n.place, open: append(slices.Clone(around.open), n.place)}
	switch n.form {
	case asJob, asAfterCommit:
		n.place = around.visible
		return n
	case asStep:
		n.place, inside.visible, inside.open = around.visible, around.visible, around.open
	case asCall, asBooking:
	}

	for i := range r.IntN(4 - around.depth) {
		n.children = append(n.children, newNode(r, fmt.Sprint(path, "/", i), inside))
	}
	n.failure = []error{nil, nil, nil, nil, nil, errTimeout, errTimeout, idem.Permanent(errDeclined)}[r.IntN(8)]
	return n
}

func (n *node) String() string {
	lines := []string{fmt.Sprintf("%s: %s in store %d, failing with %v", n.path, n.form, n.place, n.failure)}
	for _, child := range n.children {
		lines = append(lines, child.String())
	}
	return strings.Join(lines, "\n")
}

// nestingPlay is one performance of a program.
type nestingPlay struct {
	t          *testing.T
	operations []*idem.Operation                     // by place
	jobs       []func(context.Context, string) error // by place

	mu    sync.Mutex
	runs  map[string]int    // by path
	nodes map[string]string // the path that has passed on each key
}

const tenant = "acme"

// playNesting repeats the request until it has an outcome. It checks that each node passes on the
// same key in each run, and that no other node does. The policy is that of the ExactlyOnce
// operations.
func playNesting(t *testing.T, places []driver.Driver, name string, root *node, policy idem.FailurePolicy) {
	t.Helper()
	p := &nestingPlay{t: t, runs: map[string]int{}, nodes: map[string]string{}}
	opts := []idem.OperationOption{idem.WithLogger(slog.New(slog.DiscardHandler)), idem.WithKeySpace(name)}

	var senders []*idem.Operation
	for place, store := range places {
		g := idem.ExactlyOnce
		if place == 0 {
			g = idem.AtLeastOnce
		}
		own := append(slices.Clone(opts), idem.ReplayableSentinel("declined", errDeclined))
		if g == idem.ExactlyOnce {
			own = append(own, idem.WithFailurePolicy(policy))
		}
		p.operations = append(p.operations, stores.Operation(t, "calls", store, g, own...))

		events := stores.Operation(t, "events", store, idem.AtLeastOnce, opts...)
		send, err := idem.Later(events, "send", idem.KeyOf(ofTenant), func(ctx context.Context, path string) error {
			p.passOn(ctx, path)
			return nil
		})
		testenv.Must(t, err)
		p.jobs, senders = append(p.jobs, send), append(senders, events)
	}

	send := func() error {
		return idem.Do(t.Context(), "order-7", p.function(root), idem.On(p.operations[root.place]), idem.WithScope(tenant))
	}
	err := errTimeout
	for errors.Is(err, errTimeout) {
		err = send()
		if err != nil && !errors.Is(err, errTimeout) && !errors.Is(err, errDeclined) {
			t.Errorf("%s: the request has failed with %v", name, err)
		}
		for _, events := range senders {
			testenv.Must(t, events.Drain(t.Context()))
		}
	}

	// A node fails only in its first run, so a duplicate would get further unless the decline was
	// stored.
	if errors.Is(err, errDeclined) && policy == idem.PolicyCache && root.place > 0 {
		if err := send(); !errors.Is(err, errDeclined) || !errors.As(err, new(*idem.ReplayedError)) {
			t.Errorf("%s: a duplicate got %v, want the stored decline", name, err)
		}
	}

	paths := slices.Sorted(maps.Values(p.nodes))
	if len(slices.Compact(slices.Clone(paths))) != len(paths) {
		t.Errorf("%s: a node has passed on another key in a later run: %q", name, paths)
	}
}

func ofTenant(path string) string { return idem.JoinKey(tenant, path) }

// passOn notes the key that the node gives to a provider, and returns how often the node has run.
func (p *nestingPlay) passOn(ctx context.Context, path string) (runs int) {
	run, _ := idem.FromContext(ctx)
	key := run.StepKey("charge")

	p.mu.Lock()
	defer p.mu.Unlock()
	if other, known := p.nodes[key]; known && other != path {
		p.t.Errorf("%s and %s have passed on the same key", path, other)
	}
	p.nodes[key] = path
	p.runs[path]++
	return p.runs[path]
}

func (p *nestingPlay) function(n *node) func(context.Context) error {
	return func(ctx context.Context) error {
		idemsql.Tx(ctx) // otherwise idem reports an unused transaction
		runs := p.passOn(ctx, n.path)
		for _, child := range n.children {
			if err := p.call(ctx, child); err != nil {
				return err
			}
		}
		if runs == 1 {
			return n.failure
		}
		return nil
	}
}

func (p *nestingPlay) call(ctx context.Context, n *node) error {
	withResult := func(ctx context.Context) (bool, error) { return true, p.function(n)(ctx) }
	switch n.form {
	case asStep:
		return testenv.ErrorOf(idem.Step(ctx, n.path, withResult))
	case asBooking:
		return testenv.ErrorOf(idem.StepOn(ctx, p.operations[n.place], n.path, withResult))
	case asJob:
		return p.jobs[n.place](ctx, n.path)
	case asAfterCommit:
		return idem.AfterCommit(ctx, func(ctx context.Context) {
			if _, err := enlist.OutgoingKey(ctx); err != nil {
				p.t.Errorf("%s: idem's client sends nothing after the commit: %v", n.path, err)
			}
		})
	default:
		return idem.Do(ctx, n.path, p.function(n), idem.On(p.operations[n.place]), idem.WithOuterScope())
	}
}
