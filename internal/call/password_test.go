package call_test

import (
	"bytes"
	"context"
	"crypto/pbkdf2"
	"crypto/sha256"
	"errors"
	"slices"
	"sync"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/core"
	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/former"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
	"github.com/idem-go/idem/internal/transportkit"
)

const (
	rightLogin = "user=ann&password=right"
	wrongLogin = "user=ann&password=wrong"
)

var withSecret = idem.WithFingerprintKey([]byte("sixteen bytes or more"))

var hashingTest sync.Mutex

// hashAlone keeps other tests from hashing until t ends. They share the process's turns, so on a slow
// machine, one test's hashes would get another's call refused.
func hashAlone(t *testing.T) {
	t.Helper()
	hashingTest.Lock()
	t.Cleanup(hashingTest.Unlock)
}

func fastForm(request string) []byte { return identity.FingerprintBytes(nil, []byte(request)) }

// slowForm spells out the stored format, so that this process hasn't computed or remembered the result.
func slowForm(request string, salt []byte) []byte {
	hash, err := pbkdf2.Key(sha256.New, string(fastForm(request)[1:]), salt, 600_000, 32)
	if err != nil {
		panic(err)
	}
	return slices.Concat(salt, hash)
}

var slowRightLogin = sync.OnceValue(func() []byte { return slowForm(rightLogin, []byte("\x81\x00\x00\x00twelve bytes")) })

// loginStore lets a test see and replace the fingerprints of claims.
type loginStore struct {
	*spy.Driver

	replacement []byte // stands for another process's fingerprint, unless it's nil
	last        []byte
}

func (s *loginStore) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	if s.replacement != nil {
		p.Fingerprint = s.replacement
	}
	if p.Fingerprint != nil { // a job's run claims without one
		s.last = p.Fingerprint
	}
	return s.Driver.Claim(context.WithoutCancel(ctx), p)
}

// logins is a service whose logins have one step.
type logins struct {
	store       *loginStore
	log         testenv.Log
	runs, steps int
}

func newLogins(t *testing.T) *logins {
	t.Helper()
	return &logins{store: &loginStore{Driver: spy.New(t)}}
}

func (l *logins) operation(t *testing.T, opts ...idem.OperationOption) *idem.Operation {
	t.Helper()
	op, err := idem.New("logins", l.store, idem.AtLeastOnce, append(opts, idem.WithLogger(l.log.Logger()))...)
	testenv.Must(t, err)
	return op
}

func (l *logins) logIn(ctx context.Context, op *idem.Operation, request string, failure error, opts ...idem.ExecuteOption) error {
	return idem.Do(ctx, "k", func(ctx context.Context) error {
		l.runs++
		_, err := idem.Step(ctx, "count", func(context.Context) (int, error) { l.steps++; return l.steps, nil })
		return errors.Join(err, failure)
	}, append(opts, idem.On(op), idem.WithFingerprintBytes([]byte(request)))...)
}

// leaveRecord stores a login with the given fingerprint.
func (l *logins) leaveRecord(t *testing.T, fingerprint []byte, failure error) {
	t.Helper()
	l.store.replacement = fingerprint
	if err := l.logIn(t.Context(), l.operation(t), rightLogin, failure); !errors.Is(err, failure) {
		t.Fatalf("got %v, want %v", err, failure)
	}
	l.store.replacement = nil
}

func TestPasswordIsStoredAsASaltedSlowHashUnlessThereIsASecret(t *testing.T) {
	t.Parallel()
	hashAlone(t)
	const unhurried = "password=unhurried" // the process remembers its hash, so no other test may send it
	l := newLogins(t)
	testenv.Must(t, l.logIn(t.Context(), l.operation(t), unhurried, nil))
	if stored := l.store.last; len(stored) != 48 || !bytes.Equal(stored, slowForm(unhurried, stored[:16])) || stored[0] != 0x81 {
		t.Errorf("got the fingerprint %x, want PBKDF2", stored)
	}

	l = newLogins(t)
	testenv.Must(t, l.logIn(t.Context(), l.operation(t, withSecret), wrongLogin, nil))
	if len(l.store.last) != 36 {
		t.Errorf("with a secret, got the fingerprint %x, want HMAC", l.store.last)
	}
}

func TestFingerprintThatEarlierReleasesWouldMisreadIsStoredInTheNewForm(t *testing.T) {
	t.Parallel()
	hashAlone(t)
	const request = "amount=5"
	l := newLogins(t)
	testenv.Must(t, l.logIn(t.Context(), l.operation(t), request, nil, transportkit.NewFingerprint))
	if want := identity.InNewForm(fastForm(request)); !bytes.Equal(l.store.last, want) {
		t.Errorf("got the fingerprint %x, want %x", l.store.last, want)
	}
}

func TestSlowHashIsUsedWhereverItProtectsAPassword(t *testing.T) {
	t.Parallel()
	hashAlone(t)
	type credentials struct{ User, Password string }
	do := func(opts ...idem.ExecuteOption) func(context.Context, *idem.Operation) error {
		return func(ctx context.Context, op *idem.Operation) error {
			return idem.Do(ctx, "k", nothing, append(opts, idem.On(op))...)
		}
	}
	wrapped := func(opts ...idem.WrapOption) func(context.Context, *idem.Operation) error {
		return func(ctx context.Context, op *idem.Operation) error {
			logIn, err := idem.Wrap(op, "log in", idem.KeyOf(func(c credentials) string { return c.User }),
				func(context.Context, credentials) (int, error) { return 0, nil }, append(opts, idem.WithInputFingerprint())...)
			testenv.Must(t, err)
			return testenv.ErrorOf(logIn(ctx, credentials{"ann", "hurried"}))
		}
	}
	job := func(ctx context.Context, op *idem.Operation) error {
		enqueue, err := idem.Later(op, "log in", idem.KeyOf(func(c credentials) string { return c.User }),
			func(context.Context, credentials) error { return nil }, idem.WithInputFingerprint())
		testenv.Must(t, err)
		return errors.Join(enqueue(ctx, credentials{User: "ann", Password: "queued"}), op.Drain(ctx))
	}
	nameless, passwordHint := idem.WithFingerprintBytes([]byte("ann hurried")), core.HasPassword

	for name, row := range map[string]struct {
		call func(context.Context, *idem.Operation) error
		opts []idem.OperationOption
		size int
	}{
		"a transport's hint": {call: do(nameless, passwordHint), size: 48},
		"a wrapped function": {call: wrapped(), size: 48},
		"UntilDone":          {call: wrapped(idem.UntilDone()), size: 48},
		"Resumable":          {call: wrapped(idem.Resumable()), size: 48},
		"a job":              {call: job, size: 48},
		"no password":        {call: do(nameless), size: 36},
		"no fingerprint":     {call: do(passwordHint)},
		"a secret":           {call: do(nameless, passwordHint), opts: []idem.OperationOption{withSecret}, size: 36},
	} {
		l := newLogins(t)
		testenv.Must(t, row.call(t.Context(), l.operation(t, row.opts...)))
		if len(l.store.last) != row.size {
			t.Errorf("%s: got a fingerprint of %d bytes, want %d", name, len(l.store.last), row.size)
		}
	}
}

func TestFormerFingerprintMatchesEveryFormOfItsRecord(t *testing.T) {
	t.Parallel()
	hashAlone(t)
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	earlier := core.Fingerprint(func([]byte) (identity.Fingerprints, error) {
		return identity.Fingerprints{Current: fastForm(rightLogin)}, nil
	})
	request := former.Fingerprints{Sources: []core.FormerFingerprintOption{core.FormerFingerprint(func() idem.ExecuteOption { return earlier })}}
	for name, row := range map[string]struct {
		stored            []byte
		want, interrupted bool
	}{
		"the new form":           {stored: identity.InNewForm(fastForm(rightLogin)), want: true},
		"another secret":         {stored: identity.FingerprintBytes([]byte("a secret"), []byte(wrongLogin))},
		"another request":        {stored: fastForm(wrongLogin)},
		"a form that needs time": {stored: unrememberedSlowRecord, interrupted: true},
	} {
		if got, err := request.Contains(canceled, row.stored, nil); got != row.want || (err != nil) != row.interrupted {
			t.Errorf("%s: got %t and %v, want %t and an error: %t", name, got, err, row.want, row.interrupted)
		}
	}
}

func TestRequestHasTheSameAnswerWithEveryKindOfFingerprint(t *testing.T) {
	t.Parallel()
	hashAlone(t)
	for kind, stored := range map[string][]byte{"fast": fastForm(rightLogin), "new": identity.InNewForm(fastForm(rightLogin)), "slow": slowRightLogin()} {
		for _, failure := range []error{nil, idem.Transient(errors.New("timeout"))} {
			l := newLogins(t)
			l.leaveRecord(t, stored, failure)
			wantRuns := map[bool]int{true: 1, false: 2}[failure == nil]
			ops := []*idem.Operation{l.operation(t), l.operation(t, withSecret)} // the first finishes the call

			for _, op := range ops {
				wrong := l.logIn(t.Context(), op, wrongLogin, nil)
				right := l.logIn(t.Context(), op, rightLogin, nil)
				if !errors.Is(wrong, idem.ErrMismatch) || right != nil || l.runs != wantRuns || l.steps != 1 {
					t.Errorf("a %s record after %v: got %v and %v after %d runs and %d steps, want ErrMismatch and nil after %d and 1",
						kind, failure, wrong, right, l.runs, l.steps, wantRuns)
				}
			}
		}
	}
}

// unrememberedSlowRecord can be compared only by hashing, because no test finishes a comparison with it.
var unrememberedSlowRecord = slices.Concat([]byte("\x81\x00\x00\x00another salt"), make([]byte, 32))

func wantInterrupted(t *testing.T, what string, err error) {
	t.Helper()
	var e *idem.Error
	if !errors.As(err, &e) || !e.Retryable() || errors.Is(err, idem.ErrMismatch) || errors.Is(err, idem.ErrStore) || !errors.Is(err, context.Canceled) {
		t.Errorf("%s: got %v, want a retryable error that reports the cancellation and doesn't blame the store", what, err)
	}
}

// cancelingStore cancels the caller's context as it replies with the slow record.
type cancelingStore struct {
	*spy.Driver

	cancel context.CancelFunc
}

func (s *cancelingStore) cancelAt(fingerprint []byte) {
	if bytes.Equal(fingerprint, unrememberedSlowRecord) {
		s.cancel()
	}
}

func (s *cancelingStore) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	res, err := s.Driver.Claim(ctx, p)
	s.cancelAt(res.Fingerprint)
	return res, err
}

func (s *cancelingStore) Inspect(ctx context.Context, p driver.InspectParams) (driver.InspectResult, error) {
	res, err := s.Driver.Inspect(ctx, p)
	s.cancelAt(res.Record.Fingerprint)
	return res, err
}

func TestInterruptedComparisonIsNeitherAMatchNorAMismatch(t *testing.T) {
	t.Parallel()
	hashAlone(t)
	wasUnscoped := idem.WithFormerKey(func(key string, _ []string) (string, []string) { return key, nil })
	brokenFormer := idem.WithFormerFingerprint(func() idem.ExecuteOption { return idem.WithFingerprint(make(chan int)) })
	for name, c := range map[string]struct {
		ofOperation []idem.OperationOption
		ofCall      []idem.ExecuteOption
	}{
		"a retry":                     {},
		"a new secret":                {ofOperation: []idem.OperationOption{withSecret}},
		"a broken former fingerprint": {ofCall: []idem.ExecuteOption{brokenFormer}},
		"a former key":                {ofCall: []idem.ExecuteOption{idem.WithScope("ann"), wasUnscoped}},
		"a former key, failing open":  {ofCall: []idem.ExecuteOption{idem.WithScope("ann"), wasUnscoped, idem.WithFailOpen()}},
	} {
		l := newLogins(t)
		l.leaveRecord(t, unrememberedSlowRecord, nil)
		ctx, cancel := context.WithCancel(t.Context())
		op, err := idem.New("logins", &cancelingStore{l.store.Driver, cancel}, idem.AtLeastOnce, append(c.ofOperation, idem.WithLogger(l.log.Logger()))...)
		testenv.Must(t, err)

		wantInterrupted(t, name, l.logIn(ctx, op, rightLogin, nil, c.ofCall...))
		if l.runs != 1 {
			t.Errorf("%s: got %d runs, want 1", name, l.runs)
		}
		cancel()
	}
}

func TestJobWhoseComparisonIsInterruptedIsNoMismatch(t *testing.T) {
	t.Parallel()
	hashAlone(t)
	l := newLogins(t)
	l.store.replacement = unrememberedSlowRecord
	sameKey := func(string) (string, error) { return "k", nil }
	invite := func(context.Context, string) error { return nil }
	testenv.Must(t, idem.Do(t.Context(), "k", endsWith(nil), idem.On(l.operation(t)), idem.WithScope("invite"), idem.WithScope(identity.LaterScope)))

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	op, err := idem.New("logins", &cancelingStore{l.store.Driver, cancel}, idem.AtLeastOnce, idem.WithLogger(l.log.Logger()))
	testenv.Must(t, err)
	enqueue, err := idem.Later(op, "invite", sameKey, invite, idem.WithInputFingerprint())
	testenv.Must(t, err)
	wantInterrupted(t, "Later", enqueue(ctx, rightLogin))
}

func TestRetryIsNoMismatchAlthoughItsRecordKeepsBeingReplaced(t *testing.T) {
	t.Parallel()
	hashAlone(t)
	l := newLogins(t)
	store := &replacingStore{Driver: l.store.Driver, fingerprints: [][]byte{slowRightLogin(), identity.InNewForm(fastForm(rightLogin))}}
	op, err := idem.New("logins", store, idem.AtLeastOnce, idem.WithLogger(l.log.Logger()))
	testenv.Must(t, err)
	if err := l.logIn(t.Context(), op, rightLogin, nil); err != nil || l.runs != 1 {
		t.Errorf("got %v after %d runs, want nil after 1", err, l.runs)
	}
}

// replacingStore refuses one claim with each of its fingerprints.
type replacingStore struct {
	*spy.Driver

	fingerprints [][]byte
}

func (s *replacingStore) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	if len(s.fingerprints) == 0 {
		return s.Driver.Claim(ctx, p)
	}
	refusal := driver.ClaimResult{Decision: driver.DecisionInFlight, Fingerprint: s.fingerprints[0]}
	s.fingerprints = s.fingerprints[1:]
	return refusal, nil
}
