package engine_test

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
)

// A paymentStory is a random history of one UntilDone payment, in which clients retry, processes crash,
// Resume runs, an operator finds that nothing ran, and days pass.
type paymentStory struct {
	t      *testing.T
	random *rand.Rand
	store  *spy.Driver

	dropsOnlyNew bool // so that every call reads first

	provider  idem.Provider
	hasLookup bool
	isCharged bool
	events    []string
}

func newPaymentStory(t *testing.T, seed uint64, dropsOnlyNew bool) *paymentStory {
	t.Helper()
	s := &paymentStory{t: t, random: rand.New(rand.NewPCG(seed, 0)), store: spy.New(t), dropsOnlyNew: dropsOnlyNew}
	s.provider = idem.Provider{KeyPurpose: "cards", Deduplicates: s.oneIn(2), SearchLag: time.Hour}
	s.hasLookup = !s.oneIn(3)
	return s
}

// storyStore can act like a wrapper that rebuilds each claim from the fields that it knows.
type storyStore struct {
	wrapper

	dropsOnlyNew bool
}

func (s storyStore) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	p.OnlyNew = p.OnlyNew && !s.dropsOnlyNew
	return s.Driver.Claim(ctx, p)
}

func (s *paymentStory) oneIn(n int) bool { return s.random.IntN(n) == 0 }

func (s *paymentStory) logf(format string, args ...any) {
	s.events = append(s.events, fmt.Sprintf(format, args...))
}

// tell returns every request to the provider, every answer, and the record after each.
func (s *paymentStory) tell() []string {
	pauses := []time.Duration{time.Second, 2 * time.Minute, 2 * time.Hour, afterWindow}
	for range 10 {
		s.runProcess()
		time.Sleep(pauses[s.random.IntN(len(pauses))])

		read, err := s.store.Inspect(s.t.Context(), driver.InspectParams{Key: s.key()})
		testenv.Must(s.t, err)
		s.logf("%v under %v, attempt %d, owner %q", read.Record.State, read.Record.Guarantee, read.Record.Attempt, read.Record.Owner)
	}
	return s.events
}

func (s *paymentStory) key() driver.Key {
	listed, err := s.store.List(s.t.Context(), driver.ListParams{Limit: 100, SkipSteps: true})
	testenv.Must(s.t, err)
	for _, r := range listed.Records {
		if r.Fingerprint != nil {
			return r.Key
		}
	}
	return driver.Key{Scope: "payments", ID: "missing"}
}

// runProcess starts a process that has already served a call, and has it do one thing.
func (s *paymentStory) runProcess() {
	ctx := s.t.Context()
	s.store.Set(&s.store.CompleteHook, nil)
	s.store.Set(&s.store.ReleaseHook, nil)
	op, err := idem.New("payments", storyStore{wrapper{s.store}, s.dropsOnlyNew}, idem.AtLeastOnce, quiet,
		idem.WithRerunWindow(23*time.Hour), idem.WithRetention(idem.RetainForever))
	testenv.Must(s.t, err)
	pay, err := idem.Wrap(op, "charge", idem.KeyOf(func(int) string { return "pay-42" }), s.charge, idem.UntilDone(), idem.WithInputFingerprint())
	testenv.Must(s.t, err)
	warmedUp(s.t, op)

	switch s.random.IntN(8) {
	case 0:
		s.logf("resumed: %v", op.ResumeOnce(ctx) == nil)
	case 1:
		for unknown, err := range op.Unknown(ctx) {
			testenv.Must(s.t, err)
			applied, _ := unknown.Resolve(ctx, idem.NotRun())
			s.logf("not run: %v", applied)
		}
	case 2:
		s.logf("%s", describeAnswer(testenv.ErrorOf(pay(ctx, 1900))))
	default:
		s.logf("%s", describeAnswer(testenv.ErrorOf(pay(ctx, 900))))
	}
	synctest.Wait()
}

func (s *paymentStory) charge(ctx context.Context, cents int) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	s.logf("attempt %d for %d", attemptOf(ctx).Number(), cents)
	if s.hasLookup {
		return idem.StepWithLookup(ctx, "charge", s.provider, s.send, s.find)
	}
	return idem.Step(ctx, "charge", func(ctx context.Context) (string, error) { return s.send(ctx, attemptOf(ctx).StepKey("cards")) })
}

func (s *paymentStory) send(context.Context, string) (string, error) {
	s.logf("send")
	s.isCharged = s.isCharged || s.oneIn(3)
	if s.oneIn(3) {
		s.logf("crash")
		s.store.Set(&s.store.CompleteHook, crashed)
		s.store.Set(&s.store.ReleaseHook, crashed)
	}
	return "", io.ErrUnexpectedEOF
}

func (s *paymentStory) find(context.Context, string) (string, bool, error) {
	s.logf("find")
	return strconv.FormatBool(s.isCharged), s.isCharged, nil
}
