package idem

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/identity"
	"github.com/idem-go/idem/internal/outcome"
)

// Record describes what the store keeps about a key. [Operation.Inspect] returns it.
type Record struct {
	Info

	State     driver.State
	ClaimedAt time.Time     // when the last run began, by the store's clock
	LeaseLeft time.Duration // StateClaimed: how long the lease lasts unless it is renewed; 0: it has expired
	LifeLeft  time.Duration // how long the outcome, or its tombstone, is kept; RetainForever: for ever
}

type unchangedOption struct {
	fence int64
	state driver.State
}

func (unchangedOption) wrapOption()    {}
func (unchangedOption) executeOption() {}
func (unchangedOption) keyOption()     {}

// IfUnchanged makes [Operation.Resolve], [Operation.Correct] and [Operation.Forget] change a record
// only if it still has the Fence and the State of seen, a result of [Operation.Inspect]. So they
// leave alone a run that began later, and an outcome that arrived later. [Execute] rejects
// this option. Correct requires it. Default: Resolve and Forget change the record that the key has now.
func IfUnchanged(seen Record) KeyOption { return unchangedOption{fence: seen.Fence, state: seen.State} }

// Inspect returns the record of a key, and does not change it. ok is false if the store has no
// record of the key. For a job of [Later], pass [WithScope] with the name of its handler. Unlike [Operation.Forget],
// Inspect finds a job only in a process that has this handler.
func (op *Operation) Inspect(ctx context.Context, key string, opts ...KeyOption) (rec Record, ok bool, err error) {
	t, err := op.target(ctx, key, opts)
	if err != nil {
		return Record{}, false, err
	}
	r, ok, err := t.inspect(ctx)
	if err != nil || !ok {
		return Record{}, false, err
	}
	op.expectations.inspected.put(runID{t.stored, r.Fence}, r.State)

	info := Info{
		Operation: op.alias, Guarantee: r.Guarantee, Key: key, Fence: r.Fence, Attempt: r.Attempt, Owner: r.Owner,
		Recorded: r.State == driver.StateCompleted, CompletedAt: r.CompletedAt,
	}
	return Record{Info: info, State: r.State, ClaimedAt: r.ClaimedAt, LeaseLeft: r.LeaseLeft, LifeLeft: r.LifeLeft}, true, nil
}

// Resolve records what you found out about a key with an unknown outcome. With [Succeeded] or
// [Failed], it also ends an unfinished call (see [Resumable]); with [NotRun], it lets
// [Operation.Resume] continue that call at once. It returns [ErrInProgress] if a call
// is running the key. It returns [ErrConfig] if the key has no record, if its outcome is known (see
// [Operation.Correct]), if the record has changed (see [IfUnchanged]), or if this process knows that
// calls of the key return another type. After Resolve succeeds, the earlier run can no longer change
// the record, even if its process is still alive.
//
// Operations with [WithLocalCache] in other processes may return an earlier outcome for up to
// [LocalCacheAge].
func (op *Operation) Resolve(ctx context.Context, key string, o Outcome, opts ...KeyOption) error {
	t, err := op.target(ctx, key, opts)
	if err != nil {
		return err
	}
	return t.record(ctx, o, false)
}

// Correct replaces the outcome of a key, for example one that was resolved wrongly, or a stored
// failure that was transient. The key is never free in between. With [NotRun], the next call runs
// the function, but not its finished steps. Correct also accepts a key without an outcome, unless a
// call is running it. It needs the option [IfUnchanged], and a driver with [driver.FeatureCorrect].
// In other respects it is like [Operation.Resolve].
func (op *Operation) Correct(ctx context.Context, key string, o Outcome, opts ...KeyOption) error {
	t, err := op.target(ctx, key, opts)
	switch {
	case err != nil:
		return err
	case !t.corrects():
		return t.unsupported("driver.FeatureCorrect")
	case t.state == 0:
		return t.fail(ErrConfig, errors.New("Correct has to know what it replaces: pass the result of Inspect to IfUnchanged"))
	}
	return t.record(ctx, o, true)
}

// Forget deletes the record of a key, even a damaged one. The next call runs the function as
// if the key were new, which may move money a second time. Forget returns [ErrInProgress] if a call
// is running the key. It returns nil if there is no record. With [driver.FeatureErase], which all
// drivers of idem have, it also removes the results of the key's steps.
//
// For a job of [Later], pass [WithScope] with the name of its handler. A process that does not have the handler looks
// for a job if the key has no other record in that scope; it never deletes both. If the job is still waiting, Forget
// deletes its only copy, and it never runs.
//
// To repeat a function whose outcome is unknown, use [Operation.Resolve] with [NotRun] instead. A
// slow owner may store its outcome at the last moment. Resolve keeps that outcome; Forget deletes it,
// unless you pass [IfUnchanged].
//
// Forget cannot see a running ExactlyOnce call, because its record is not committed yet. Forget
// then returns nil, and the call stores its outcome afterwards. If ctx carries a transaction of the
// operation's store, Forget takes effect when that transaction is committed.
//
// Other operations and other processes that have [WithLocalCache] may return the old outcome from
// memory for up to [LocalCacheAge].
func (op *Operation) Forget(ctx context.Context, key string, opts ...KeyOption) error {
	t, err := op.target(ctx, key, opts)
	if err != nil {
		return err
	}
	if t.perhapsAnotherCall {
		return t.fail(ErrConfig, errPerhapsAnotherCall)
	}
	if t.job != (driver.Key{}) && !t.later {
		return t.forgetRecordOrJob(ctx)
	}
	if err := t.forget(ctx); err != nil {
		return err
	}
	return t.deleteLastFailure(ctx)
}

// target is the record that [Operation.Inspect], Resolve or Forget reads or changes.
type target struct {
	call

	stored driver.Key
	fence  int64        // the fence that the record must have; 0: any
	state  driver.State // the same for its state

	expected           expectation // of the present key
	perhapsAnotherCall bool        // see errPerhapsAnotherCall
	later              bool        // the key is that of a call of Later
	job                driver.Key  // where such a call is if the first scope names its function; zero: there is no scope
}

func (op *Operation) target(ctx context.Context, key string, opts []KeyOption) (*target, error) {
	if !op.built() {
		return nil, configError("", "the operation is nil or was not made by New or NewOperation: make one")
	}
	t := &target{call: call{op: op, settings: &op.defaults, key: strings.Clone(key)}}
	if identity.Blank(key) {
		return nil, t.fail(ErrInvalidKey, errors.New("the key is blank"))
	}
	var r request
	for _, o := range opts {
		if o == nil {
			return nil, t.fail(ErrConfig, errNilOption)
		}
		if err := r.add(o, op); err != nil {
			return nil, t.fail(ErrConfig, err)
		}
	}
	t.stored, t.fence = r.storedKey(op, t.key), r.fence
	t.state = r.state
	t.adapter = r.adapter
	t.expected = op.expectations.of(t.stored)
	scopes := scopesIn(r.scope)
	t.later = t.expected.later || isLater(scopes)
	if len(scopes) > 0 && !isLater(scopes) { // the caller need not know that scope
		ofJob := slices.Concat(scopes[:1], []string{identity.LaterScope}, scopes[1:])
		t.job = driver.Key{Scope: identity.JoinScope(op.space, ofJob...), ID: t.stored.ID}
	}
	if t.later && !isLater(scopes) {
		t.stored = t.job
		return t, nil
	}
	return t, t.followEarlierVersions(ctx, &r)
}

func (t *target) inspect(ctx context.Context) (driver.Record, bool, error) {
	if _, ok := driver.As[driver.Inspector](t.op.driver); !ok {
		return driver.Record{}, false, t.unsupported("driver.Inspector")
	}
	res, err := t.op.engine.Inspect(ctx, t.stored)
	if err != nil {
		return driver.Record{}, false, t.Error(engine.StoreProblem(ctx, err))
	}
	return res.Record, res.Found, nil
}

func (t *target) corrects() bool { return t.op.caps.Features.Has(driver.FeatureCorrect) }

// look returns the record that is about to be changed, with the fence that it must have. The state
// is 0 if there is no record, or if the driver cannot tell.
func (t *target) look(ctx context.Context) (driver.Record, error) {
	if _, ok := driver.As[driver.Inspector](t.op.driver); !ok && t.fence != 0 {
		return driver.Record{Fence: t.fence, State: t.state}, nil
	}

	rec, found, err := t.inspect(ctx)
	if err != nil || !found {
		return driver.Record{}, err
	}
	if t.state != 0 && t.state != rec.State && t.fence == rec.Fence {
		return rec, t.changed(t.state, rec.State)
	}
	rec.Fence = cmp.Or(t.fence, rec.Fence)
	return rec, nil
}

func (t *target) changed(was, is driver.State) error {
	return t.fail(ErrConfig, fmt.Errorf("the record was %v, and is %v now: look at it again", was, is))
}

// record stores an outcome. If replace is true, the record may be in any state.
func (t *target) record(ctx context.Context, o Outcome, replace bool) (err error) {
	expected := t.expected
	if expected.given == t.op { // use the codec and the retention of the wrapped function
		t.op = expected.used
		t.settings = &t.op.defaults
	}
	if o.action != driver.ResolveNotRun {
		if o, err = t.checkOutcome(t.stored, o); err != nil {
			return t.fail(ErrConfig, err)
		}
	}

	rec, err := t.look(ctx)
	if err != nil {
		return err
	}
	p := driver.ResolveParams{Action: o.action, Fence: rec.Fence, Retention: t.settings.HalfDoneRetention()}
	if replace || rec.Unfinished && t.corrects() {
		p.From = rec.State
	}
	if o.action == driver.ResolveNotRun {
		return t.resolve(ctx, p)
	}

	want := cmp.Or(t.op.expectations.resultTypes.get(runID{t.stored, rec.Fence}), expected.result)
	if p.Outcome, err = t.encodeOutcome(t.stored, o, want); err != nil {
		return t.fail(ErrConfig, err)
	}
	p.Retention = t.settings.RetentionOf(o.err)
	p.Tombstone = t.settings.Tombstone
	if err := t.resolve(ctx, p); err != nil {
		return err
	}
	return t.deleteLastFailure(ctx)
}

// deleteLastFailure deletes the last error or the kept input of a call of [Later].
func (t *target) deleteLastFailure(ctx context.Context) error {
	if !t.later {
		return nil
	}
	if err := engine.DeleteLastFailure(ctx, t.op.driver, t.stored); err != nil {
		e := t.fail(ErrStore, err)
		e.Detail = "the record is changed, but the last error or the kept input of the call may still be in the store"
		return e
	}
	return nil
}

// forgetRecordOrJob forgets the record of the key, or else the call of [Later] that its first scope may name.
func (t *target) forgetRecordOrJob(ctx context.Context) error {
	_, found, err := t.inspect(ctx)
	if found || errors.Is(err, driver.ErrCorrupt) || errors.Is(err, errors.ErrUnsupported) {
		return t.forget(ctx)
	}
	if err != nil {
		return err
	}
	if err := t.erase(ctx); err != nil {
		return err
	}

	t.stored, t.later = t.job, true
	if t.fence != 0 { // the caller has seen a record that is gone, unless that is the call
		if job, _, err := t.inspect(ctx); err != nil || job.Fence != t.fence {
			return err
		}
	}
	if err := t.forget(ctx); err != nil {
		return err
	}
	return t.deleteLastFailure(ctx)
}

func (t *target) forget(ctx context.Context) error {
	rec, err := t.look(ctx)
	if errors.Is(err, driver.ErrCorrupt) && t.corrects() && t.fence == 0 {
		return t.resolve(ctx, driver.ResolveParams{Action: driver.ResolveDiscard})
	}
	if err != nil {
		return err
	}

	if rec.State == 0 && rec.Fence == 0 {
		return t.erase(ctx)
	}

	seen := cmp.Or(t.state, t.op.expectations.inspected.get(runID{t.stored, t.fence}), rec.State)
	if rec.State == driver.StateCompleted && seen != rec.State {
		return t.changed(seen, rec.State)
	}
	p := driver.ResolveParams{Action: driver.ResolveForget, Fence: rec.Fence}
	if t.fence != 0 && t.corrects() {
		p.From = rec.State
	}
	return t.resolve(ctx, p)
}

// erase forgets a key that has no record. An expired one may still be in the store.
func (t *target) erase(ctx context.Context) error {
	if !t.op.caps.Features.Has(driver.FeatureErase) {
		return t.resolve(ctx, driver.ResolveParams{Action: driver.ResolveForget}) // sends nothing, but drops the key from the cache
	}
	return t.resolve(ctx, driver.ResolveParams{Action: driver.ResolveErase})
}

// resolve changes the record as p says.
func (t *target) resolve(ctx context.Context, p driver.ResolveParams) error {
	r, ok := driver.As[driver.Resolver](t.op.driver)
	if !ok {
		return t.unsupported("driver.Resolver")
	}
	defer t.op.engine.Forget(t.stored)
	if p.Fence == 0 && p.Action != driver.ResolveDiscard && p.Action != driver.ResolveErase {
		return t.notResolved(p, driver.ResolveResult{})
	}

	p.Key = t.stored
	p.Format = engine.RecordFormat
	res, err := engine.Once(ctx, r.Resolve, p)
	if err != nil {
		return t.Error(engine.StoreProblem(ctx, err))
	}
	if res.Applied {
		t.op.expectations.inspected.put(runID{t.stored, p.Fence}, 0) // the caller knows of this change
		return nil
	}
	return t.notResolved(p, res)
}

// notResolved returns the reason why the store did not change the record. It returns nil if there
// was no record to forget. The ResolveResult describes the record's current state.
func (t *target) notResolved(p driver.ResolveParams, now driver.ResolveResult) error {
	switch {
	case p.Action == driver.ResolveErase: // a call has begun since Forget found no record
		return nil
	case now.State == 0 && (p.Action == driver.ResolveForget || p.Action == driver.ResolveDiscard):
		return nil
	case now.State == 0:
		return t.fail(ErrConfig, errors.New("there is no record to resolve: the key has not run, or it has expired"))
	case now.State == driver.StateClaimed && now.LeaseLeft > 0:
		e := t.inProgress(&driver.ClaimResult{LeaseLeft: now.LeaseLeft})
		e.Reason, e.Detail = ErrInProgress, "" // even under AtMostOnce
		return e
	case now.Fence != p.Fence:
		return t.fail(ErrConfig, fmt.Errorf("the record has the fence %d now, not %d: look at it again", now.Fence, p.Fence))
	case p.From != 0:
		return t.changed(p.From, now.State)
	}
	return t.fail(ErrConfig, fmt.Errorf("the record is %v: only an unknown outcome can be resolved: use Correct to replace an outcome", now.State))
}

func (t *target) unsupported(ability string) error {
	e := t.fail(ErrConfig, fmt.Errorf("the driver %s does not implement %s: use another driver", t.op.caps.Name, ability))
	e.Err = errors.ErrUnsupported
	return e
}

// expectations is what this process knows about the keys of an operation, and the store does not.
// Resolve, Correct and Forget use it to refuse mistakes.
type expectations struct {
	mu     sync.RWMutex
	scopes map[string]expectation // by the stored form of the first scope

	resultTypes recent[*outcome.Type] // of the calls whose runs have ended without an outcome
	inspected   recent[driver.State]  // what Inspect has last returned
}

// expectation describes the function or the handler that the keys of a scope belong to.
type expectation struct {
	adapter OutcomeAdapter
	result  *outcome.Type // nil: not known
	given   *Operation    // the argument of Wrap
	used    *Operation    // the same, with the options of Wrap
	later   bool          // the function is one of [Later]
}

// expect sets the expectation of a scope. Of functions that share a name but not a type, nothing is
// expected.
func (op *Operation) expect(scope string, e expectation) {
	x := op.expectations
	x.mu.Lock()
	defer x.mu.Unlock()

	stored := identity.AppendPart(op.nestedScope, scope)
	if known, ok := x.scopes[stored]; ok && e.result != nil && (known.result == nil || known.result.Name != e.result.Name) {
		e = expectation{adapter: known.adapter}
	}
	if x.scopes == nil {
		x.scopes = make(map[string]expectation)
	}
	x.scopes[stored] = e
}

func (x *expectations) of(key driver.Key) expectation {
	x.mu.RLock()
	defer x.mu.RUnlock()
	for scope, e := range x.scopes {
		if strings.HasPrefix(key.Scope, scope) {
			return e
		}
	}
	return expectation{}
}

// runID identifies a run of a key.
type runID struct {
	key   driver.Key
	fence int64
}

// recentRuns is how many runs a [recent] remembers at least. It holds up to twice as many.
const recentRuns = 1024

// recent holds a value for each of the latest runs. It may be used concurrently.
type recent[V any] struct {
	mu           sync.Mutex
	newer, older map[runID]V
}

func (r *recent[V]) put(id runID, v V) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.newer == nil || len(r.newer) == recentRuns {
		r.older = r.newer
		r.newer = make(map[runID]V)
	}
	r.newer[id] = v
}

// get returns the zero value for a run that is not remembered.
func (r *recent[V]) get(id runID) V {
	r.mu.Lock()
	defer r.mu.Unlock()
	if v, ok := r.newer[id]; ok {
		return v
	}
	return r.older[id]
}
