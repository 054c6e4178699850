package programs

import (
	"context"
	"log/slog"
	"maps"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/protocol/resume"
)

// The actions that follow a commit.
const (
	later       verb = "store a call with Later"
	afterCommit verb = "add a function with AfterCommit"
)

// followUp is one use of Later or AfterCommit. In a transaction, a row with its name shows whether
// that was committed.
type followUp struct {
	by            verb
	inTransaction bool
	accepted      bool // the call of idem has returned nil
	runs          int
}

type followUps struct {
	mu    sync.Mutex
	named map[string]followUp
}

func (f *followUps) add(u followUp) (name string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	name = "follow-up " + strconv.Itoa(len(f.named))
	f.named[name] = u
	return name
}

func (f *followUps) change(name string, change func(*followUp)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	u := f.named[name]
	change(&u)
	f.named[name] = u
}

func (f *followUps) ran(name string) { f.change(name, func(u *followUp) { u.runs++ }) }

func (f *followUps) snapshot() map[string]followUp {
	f.mu.Lock()
	defer f.mu.Unlock()
	return maps.Clone(f.named)
}

// newEvents returns an operation with a function of Later, whose first run fails for every other
// call.
func (w *world) newEvents(
	d driver.Driver, leaseTTL time.Duration, logger *slog.Logger,
) (*idem.Operation, func(context.Context, string) error, error) {
	opts := []idem.OperationOption{idem.WithLeaseTTL(leaseTTL), idem.WithLogger(logger), idem.WithUniqueKeys()}
	// A real memory store dies with its process, so its claims take the maximum lease. Here, that
	// would strand a dead process's job.
	if d.Capabilities().Ephemeral {
		opts = append(opts, idem.WithMaxLease(leaseTTL))
	}
	op, err := w.newOperation(w.id+"-events", d, idem.AtLeastOnce, opts...)
	if err != nil {
		return nil, nil, err
	}
	publish, err := idem.Later(op, "publish", idem.KeyOf(func(name string) string { return name }), func(ctx context.Context, name string) error {
		if run, _ := idem.FromContext(ctx); run.Number() == 1 && name[len(name)-1]%2 == 0 {
			return errDeclined
		}
		w.followUps.ran(name)
		return nil
	})
	return op, publish, err
}

// follow performs the action later or afterCommit.
func (f frame) follow(ctx context.Context, by verb) (err error) {
	inTransaction := f.inTransaction(ctx)
	name := f.followUps.add(followUp{by: by, inTransaction: inTransaction})
	if inTransaction {
		if err := f.db.write(ctx, f.id, name); err != nil {
			return err
		}
	}

	if by == afterCommit {
		_ = idem.AfterCommit(ctx, func(context.Context) { f.followUps.ran(name) }) // a caller's transaction refuses it
		return nil
	}
	if err = f.process.publish(ctx, name); err == nil {
		f.followUps.change(name, func(u *followUp) { u.accepted = true })
	}
	return err
}

// checkFollowUps returns a description of a rule that Later or AfterCommit has broken, or "". It
// runs Resume until no call is missing, or until ctx ends.
func (w *world) checkFollowUps(ctx context.Context) (violation string, err error) {
	began := time.Now()
	var history resumeHistory
	for {
		seen := w.followUps.snapshot()
		if len(seen) == 0 {
			return "", nil
		}
		committed, err := w.committed(context.WithoutCancel(ctx))
		if err != nil {
			return "", err
		}

		missing := ""
		for name, u := range seen {
			stands := !u.inTransaction || committed[name] > 0
			switch {
			case u.runs > 0 && !stands:
				return safetyViolationf("%s (%s) has run, but its transaction was not committed", name, u.by), nil
			case u.runs > 1 && u.by == afterCommit:
				return safetyViolationf("%s (%s) has run %d times", name, u.by, u.runs), nil
			case u.runs == 0 && stands && u.accepted:
				missing = name + " was stored with Later, and has never run"
			}
		}
		if missing == "" {
			return "", nil
		}
		if ctx.Err() != nil {
			return missing + history.String(), nil //nolint:nilerr // the end of the wait leaves these missing
		}

		time.Sleep(lease / 4) // the lease of a dead process has to expire

		// idem begins no function if the store takes longer than half a lease to reply, as it may
		// on a busy machine. So the lease grows with the wait.
		leaseTTL := max(lease, time.Since(began)/2)
		logger := slog.New(slog.NewTextHandler(&history, &slog.HandlerOptions{Level: slog.LevelDebug}))
		logger.InfoContext(ctx, "a round begins", "lease", leaseTTL)
		events, _, err := w.newEvents(w.drivers[0], leaseTTL, logger)
		if err != nil {
			return "", err
		}
		if err := events.Resume(resume.OneRound(ctx)); err != nil {
			return "", err
		}
	}
}

// resumeHistory collects the log of Resume, which explains why a call has not run.
type resumeHistory struct {
	mu   sync.Mutex
	text strings.Builder
}

func (h *resumeHistory) Write(line []byte) (int, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.text.Write(line)
}

func (h *resumeHistory) String() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return "; Resume has logged:\n" + h.text.String()
}
