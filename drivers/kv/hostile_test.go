package idemkv

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/record"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/kvmem"
)

var hostileRuns = flag.Int("hostile", 0, "how many runs with a hostile store to make for each kind of store; 0: a few")

// Several processes use a few keys. A scheduler decides which request reaches the store next, and
// what goes wrong with it: it is lost, loses its reply, arrives twice, arrives days later, or its
// process is paused or dies. The rules are checked after each write. The seed fixes the scheduler's
// choices, but not the random names of entries.
func TestHostileStoreLosesAndOverwritesNothing(t *testing.T) {
	t.Parallel()
	eachKind(t, func(t *testing.T, kind kvmem.Kind) {
		t.Helper()
		for seed := range cmp.Or(*hostileRuns, testenv.Size(8, 500)) {
			synctest.Test(t, func(t *testing.T) {
				w := &world{
					t: t, random: rand.New(rand.NewPCG(uint64(seed), 0)), data: &kvmem.Backend{Kind: kind},
					fences: map[driver.Key]int64{}, late: map[string]bool{},
				}
				w.play()
				w.recover()
				if t.Failed() {
					t.Logf("seed %d; the last events:\n%s", seed, strings.Join(w.log[max(len(w.log)-60, 0):], "\n"))
				}
			})
			if t.Failed() {
				return
			}
		}
	})
}

const (
	processes  = 4
	worldSteps = 800
	worldSkew  = time.Second
)

var errFault = errors.New("a fault of the test")

type world struct {
	t      *testing.T
	random *rand.Rand // only for the scheduler
	data   *kvmem.Backend
	log    []string
	late   map[string]bool // the records whose creation has arrived late

	mu      sync.Mutex
	waiting []*pending
	fences  map[driver.Key]int64 // the highest that was granted
	ended   bool
}

// pending is a request on its way.
type pending struct {
	call

	from      *process
	send      func()
	answer    chan error // nil if the process has given up
	sent      time.Time
	heldUntil int    // the step of the scheduler
	replaces  []byte // the value that the process has seen under the revision
}

type process struct {
	number int
	dead   bool
	seen   map[[2]string][]byte // the values that it has read or written, by key and revision
}

// start starts a process, with a clock of its own.
func (w *world) start(running *sync.WaitGroup, number int) {
	p := &process{number: number, seen: map[[2]string][]byte{}}
	backend := hooked{w.data, func(c call, send func()) error {
		r := &pending{call: c, from: p, send: send, answer: make(chan error, 1), sent: time.Now()}
		answer := r.answer
		w.mu.Lock()
		if p.dead || w.ended {
			w.mu.Unlock()
			return errFault
		}
		r.replaces = p.seen[[2]string{c.key, c.revision}]
		w.waiting = append(w.waiting, r)
		w.mu.Unlock()
		return <-answer
	}}
	ahead := time.Duration(number%2) * worldSkew
	store := newStore(w.t, backend, WithClockSkew(worldSkew), WithClock(func() time.Time { return time.Now().Add(ahead) }))

	random := rand.New(rand.NewPCG(w.random.Uint64(), 0))
	running.Go(func() {
		for w.isAlive(p) {
			w.act(store, random)
		}
	})
}

func (w *world) isAlive(p *process) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return !p.dead && !w.ended
}

// act does something that idem does with a driver.
func (w *world) act(s *Store, random *rand.Rand) {
	ctx := context.Background()
	p := claimOf(fmt.Sprint("key", random.IntN(3)))
	switch random.IntN(10) {
	case 0, 1:
		_, _ = s.Purge(ctx, driver.PurgeParams{Limit: 5})
	case 2:
		res, _ := s.Unfinished(ctx, driver.UnfinishedParams{Scope: scope, Limit: 5})
		for _, k := range res.Keys {
			_, _ = s.Postpone(ctx, driver.PostponeParams{Key: k.Key, Fence: k.Fence, For: lease, Format: 1})
		}
	case 3:
		found, _ := s.Inspect(ctx, driver.InspectParams{Key: p.Key})
		action := []driver.ResolveAction{driver.ResolveForget, driver.ResolveNotRun, driver.ResolveErase}[random.IntN(3)]
		_, _ = s.Resolve(ctx, driver.ResolveParams{Key: p.Key, Fence: found.Record.Fence, Action: action, Retention: time.Hour, Format: 1})
	default:
		if random.IntN(2) == 0 {
			p = resumable(p)
		}
		if random.IntN(3) == 0 {
			p = atMostOnce(p)
		}
		w.call(s, p, random)
	}
}

func (w *world) call(s *Store, p driver.ClaimParams, random *rand.Rand) {
	ctx := context.Background()
	won, ok := w.claim(s, p)
	if !ok {
		return
	}

	for range random.IntN(2) {
		_, _ = s.Renew(ctx, driver.RenewParams{Key: p.Key, Token: p.Token, Lease: lease})
	}
	if step := claimOf(fmt.Sprint("step of ", p.Key.ID, won.Generation)); random.IntN(3) == 0 {
		if _, ok := w.claim(s, step); ok {
			done := completionOf(step, "step")
			done.Step = &driver.StepOf{Key: p.Key, Generation: won.Generation, Name: "charge"}
			_, _ = s.Complete(ctx, done)
		}
	}

	if random.IntN(3) == 0 {
		_, _ = s.Release(ctx, driver.ReleaseParams{Key: p.Key, Token: p.Token, Keep: time.Hour, Unfinished: random.IntN(2) == 0})
		return
	}
	done := completionOf(p, "outcome")
	done.Tombstone = time.Duration(random.IntN(2)) * day
	_, _ = s.Complete(ctx, done)
}

// claim reports whether the claim was granted, and checks that its fence is higher than all that
// were granted before it began. Like the engine, it repeats a claim without an answer only for a
// short time.
func (w *world) claim(s *Store, p driver.ClaimParams) (driver.ClaimResult, bool) {
	began := time.Now()
	res, err := s.Claim(context.Background(), p)
	if err != nil && time.Since(began) < lease {
		res, err = s.Claim(context.Background(), p)
	}
	if err != nil || res.Decision != driver.DecisionClaimed {
		return res, false
	}

	value, _, _ := w.data.Get(context.Background(), recordIDOf(p.Key).key())
	now, _, _ := decodeRecord(recordIDOf(p.Key), value)
	w.mu.Lock()
	defer w.mu.Unlock()
	if now.Token == p.Token && now.Fence <= w.fences[p.Key] {
		w.t.Errorf("%s was granted with the fence %d, after the fence %d", p.Key.ID, now.Fence, w.fences[p.Key])
	}
	w.fences[p.Key] = max(w.fences[p.Key], res.Fence)
	return res, true
}

// play schedules the requests. At the end all processes die, and the writes that are still on their
// way arrive.
func (w *world) play() {
	var running sync.WaitGroup
	for number := range processes {
		w.start(&running, number)
	}

	for step := 0; step < worldSteps && !w.t.Failed(); step++ {
		pause := 10 * time.Millisecond
		if w.random.IntN(40) == 0 {
			pause = []time.Duration{time.Minute, 20 * time.Minute, 2 * time.Hour, 3 * day}[w.random.IntN(4)]
			w.log = append(w.log, fmt.Sprint(pause, " pass"))
		}
		time.Sleep(pause)
		synctest.Wait()
		if r := w.next(step); r != nil {
			w.schedule(r, step, &running)
			synctest.Wait()
		}
	}

	w.mu.Lock()
	w.ended = true
	w.mu.Unlock()
	for _, r := range w.waiting {
		w.deliver(r)
		if r.answer != nil {
			r.answer <- errFault
		}
	}
	running.Wait()
	time.Sleep(sweepTimeout)
}

// next removes a request that is not held back from the waiting ones.
func (w *world) next(step int) *pending {
	w.mu.Lock()
	defer w.mu.Unlock()
	slices.SortStableFunc(w.waiting, func(a, b *pending) int {
		return cmp.Or(cmp.Compare(a.from.number, b.from.number), cmp.Compare(a.key, b.key))
	})
	for _, i := range w.random.Perm(len(w.waiting)) {
		if r := w.waiting[i]; r.heldUntil <= step {
			w.waiting = slices.Delete(w.waiting, i, i+1)
			return r
		}
	}
	return nil
}

func (w *world) hold(r *pending, step int) {
	r.heldUntil = step + w.random.IntN(200)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.waiting = append(w.waiting, r)
}

func (w *world) schedule(r *pending, step int, running *sync.WaitGroup) {
	answer := r.answer
	fault := w.random.IntN(100)
	switch {
	case answer == nil:
		w.deliver(r)
	case fault < 2: // the request is lost
		answer <- errFault
	case fault < 4: // the reply is lost
		w.deliver(r)
		answer <- errFault
	case fault < 7 && r.writes(): // it arrives after the process has given up
		r.answer = nil
		w.hold(r, step)
		answer <- errFault
	case fault < 10 && r.writes(): // the process is paused
		w.hold(r, step)
	case fault < 12 && r.writes(): // the client sends it twice
		w.deliver(r)
		w.deliver(r)
		answer <- nil
	case fault < 14 && r.writes() && w.isAlive(r.from): // the process dies after the write
		w.deliver(r)
		w.mu.Lock()
		r.from.dead = true
		w.mu.Unlock()
		answer <- errFault
		w.start(running, r.from.number)
	default:
		w.deliver(r)
		answer <- nil
	}
}

// deliver lets a request reach the store, and checks what it has done.
func (w *world) deliver(r *pending) {
	before, _, _ := w.data.Get(context.Background(), r.key)
	r.send()
	after, revision, _ := w.data.Get(context.Background(), r.key)
	changed := !bytes.Equal(before, after)
	w.log = append(w.log, fmt.Sprintf("process %d: %s %.60s, sent %v ago; changed: %v", r.from.number, r.method, r.key, time.Since(r.sent), changed))

	if r.method == "Get" || changed {
		w.mu.Lock()
		r.from.seen[[2]string{r.key, revision}] = after
		w.mu.Unlock()
	}
	if !changed {
		return
	}

	if r.writesRecord() && !bytes.Equal(before, r.replaces) {
		w.t.Errorf("%s of %s has replaced a value that its writer has not seen", r.method, r.key)
	}
	if r.writesRecord() {
		written, _, _ := decodeRecord(recordID(r.key[len(recordFolder):]), after)
		w.late[r.key] = written.mayLackIndexEntries(newStore(w.t, w.data).now())
		w.checkStepIsNotNeeded(r, before, after)
	}
	checkEntries(w.t, w.data, w.late)
}

// checkStepIsNotNeeded checks that a write does not delete a step whose key can run again.
func (w *world) checkStepIsNotNeeded(r *pending, before, after []byte) {
	id := recordID(r.key[len(recordFolder):])
	old, _, _ := decodeRecord(id, before)
	if now, _, _ := decodeRecord(id, after); !old.Pinned || now.State != record.Free {
		return
	}
	if parent := recordsOf(w.t, w.data)[old.step.parent]; parent.keepsSteps(old.step.generation) {
		w.t.Errorf("the step %q was deleted while its key can run again", old.key.ID)
	}
}

// recover checks that a new process finds all unfinished keys, and that nothing is left once they
// are finished and have expired.
func (w *world) recover() {
	finishAndPurge(w.t, w.data, w.late)
}

func recordsOf(t *testing.T, b *kvmem.Backend) map[recordID]storedRecord {
	t.Helper()
	records := map[recordID]storedRecord{}
	for _, key := range b.Keys() {
		if name, ok := strings.CutPrefix(key, recordFolder); ok {
			value, _, _ := b.Get(context.Background(), key)
			r, _, err := decodeRecord(recordID(name), value)
			testenv.Must(t, err)
			records[recordID(name)] = r
		}
	}
	return records
}

// checkEntries checks the invariant of the indexes for all records, except those that were created
// late.
func checkEntries(t *testing.T, b *kvmem.Backend, late map[string]bool) {
	t.Helper()
	for id, r := range recordsOf(t, b) {
		if late[id.key()] {
			continue
		}
		written := record.Clock{Now: r.writtenAt, Unit: clockUnit}
		resumeAt := record.Never
		if r.Pending(written) {
			resumeAt = r.ResumeAt
		}

		for _, need := range []struct {
			entry string
			due   record.Time
		}{{r.expiryEntry, r.nextExpiryCheckAt(written)}, {r.unfinishedEntry, resumeAt}} {
			value, _, _ := b.Get(context.Background(), need.entry)
			if target, _ := decodeEntry(value); need.due != record.Never && (target != id || entryDueTime(need.entry) > need.due) {
				t.Errorf("the record of %q is due at %x, but its entry %q is missing, late, or leads to another record", r.key.ID, need.due, need.entry)
			}
		}
	}
}

// finishAndPurge must run in a bubble, because it lets weeks pass.
func finishAndPurge(t *testing.T, b *kvmem.Backend, late map[string]bool) {
	t.Helper()
	s := withoutSweeps(newStore(t, b))
	time.Sleep(time.Hour)

	found := unfinished(t, s)
	for id, r := range recordsOf(t, b) {
		if r.Due(s.now()) && !late[id.key()] && !slices.Contains(found, r.key.ID) {
			t.Errorf("Unfinished returned %q, without %q", found, r.key.ID)
		}
		if r.Input() != nil { // such a record waits for somebody to finish it
			_, err := s.Resolve(t.Context(), driver.ResolveParams{Key: r.key, Fence: r.Fence, Action: driver.ResolveForget, Format: 1})
			testenv.Must(t, err)
		}
	}

	for round := 0; round < 50 && len(remains(b)) > 0; round++ {
		time.Sleep(2 * day)
		purge(t, s)
	}
	if keys := remains(b); len(keys) > 0 {
		t.Errorf("months after the last call, the backend still has %q", keys)
	}
}
