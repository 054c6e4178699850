package conformance

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/idem-go/idem/conformance/internal/tiny"
	"github.com/idem-go/idem/driver"
)

var movingFaults = []fault{
	{name: "exports a key space with a longer name too", export: func(_ *mutant, p driver.ExportParams, next exportNext) error {
		longer := p
		longer.KeySpace += "2"
		return errors.Join(next(p), next(longer))
	}},
	{name: "exports no shortened scope", export: exportingOnly(func(e *driver.Entry) bool { return len(e.Key.Scope) < driver.MaxKeyPart })},
	{name: "exports no postponement", export: changingExports(func(e *driver.Entry) {
		if !e.ResumeAt.IsZero() {
			e.ResumeAt = e.End
		}
	})},
	{name: "exports no Step for a shortened key", export: changingExports(func(e *driver.Entry) {
		if len(e.Key.ID) == driver.MaxKeyPart {
			e.Step = nil
		}
	})},
	{name: "exports no HasSteps", export: changingExports(func(e *driver.Entry) { e.HasSteps = false })},
	{name: "exports no unknown format", export: exportingOnly(func(e *driver.Entry) bool { return e.Format == testFormat })},
	{name: "applies Since to every state", export: func(m *mutant, p driver.ExportParams, next exportNext) error {
		return exportingOnly(func(e *driver.Entry) bool { return !e.End.Before(p.Since) })(m, p, next)
	}},
	{name: "skips an outcome that ended at Since", export: func(m *mutant, p driver.ExportParams, next exportNext) error {
		return exportingOnly(func(e *driver.Entry) bool { return !e.End.Equal(p.Since) })(m, p, next)
	}},
	{name: "ignores the error of Yield", export: func(_ *mutant, p driver.ExportParams, next exportNext) error {
		yield := p.Yield
		p.Yield = func(e driver.Entry) error {
			_ = yield(e)
			return nil
		}
		return next(p)
	}},
	{name: "exports only one page", export: func(m *mutant, p driver.ExportParams, next exportNext) error {
		count := 0
		return exportingOnly(func(*driver.Entry) bool {
			count++
			return count <= 100
		})(m, p, next)
	}},

	{name: "imports no TookOver", imports: changingImports(func(_ *mutant, e *driver.Entry) { e.TookOver = false })},
	{name: "imports a job as if it had run", imports: changingImports(func(_ *mutant, e *driver.Entry) { e.Attempt = max(e.Attempt, 1) })},
	{name: "imports a call as a new generation", imports: changingImports(func(_ *mutant, e *driver.Entry) { e.Generation = e.Fence })},
	{name: "imports no postponement", imports: changingImports(func(_ *mutant, e *driver.Entry) {
		if !e.ResumeAt.IsZero() {
			e.ResumeAt = e.End
		}
	})},
	{name: "imports no link for a begun step", imports: changingImports(func(_ *mutant, e *driver.Entry) {
		if e.State != driver.StateCompleted {
			e.Step = nil
		}
	})},
	{name: "restarts an imported retention", imports: changingImports(func(m *mutant, e *driver.Entry) {
		if e.Tombstone > 0 {
			e.End = m.Now()
		}
	})},
	{name: "truncates an imported outcome", imports: changingImports(func(_ *mutant, e *driver.Entry) {
		e.Payload = e.Payload[:min(len(e.Payload), maxOutcome)]
	})},
	{name: "relies on LikelyNew", imports: func(m *mutant, p driver.ImportParams, next importNext) error {
		p.Entries = slices.DeleteFunc(slices.Clone(p.Entries), func(e driver.Entry) bool { return p.LikelyNew && m.stored(e.Key).State != 0 })
		return next(p)
	}},
	{name: "keeps an imported step for only an hour", imports: func(m *mutant, p driver.ImportParams, next importNext) error {
		err := next(p)
		for _, e := range p.Entries {
			if e.Step != nil && e.State == driver.StateCompleted {
				m.tamper(e.Key, func(r *tiny.Record) { r.Retention = m.Now().Add(time.Hour).Sub(e.End) })
			}
		}
		return err
	}},

	{name: "awaits commits without a timeout", awaitCommits: func(_ *mutant, ctx context.Context) error {
		<-ctx.Done()
		return ctx.Err()
	}},
	{name: "ends the transactions that it should await", awaitCommits: func(m *mutant, _ context.Context) error {
		m.Cut()
		return nil
	}},
	{
		name: "takes a claim for a transaction",
		caps: func(c *driver.Capabilities) {
			c.Guarantees = driver.GuaranteeSet(driver.AtLeastOnce, driver.AtMostOnce)
		},
		awaitCommits: func(*mutant, context.Context) error { return context.DeadlineExceeded },
	},
}

type (
	exportNext = func(driver.ExportParams) error
	importNext = func(driver.ImportParams) error
)

// Export doesn't lock m.step, because Yield may call other methods.
func (m *mutant) Export(ctx context.Context, p driver.ExportParams) error {
	next := func(p driver.ExportParams) error { return m.Store.Export(ctx, p) }
	if m.export == nil {
		return next(p)
	}
	return m.export(m, p, next)
}

func (m *mutant) Import(ctx context.Context, p driver.ImportParams) error {
	next := func(p driver.ImportParams) error { return m.Store.Import(ctx, p) }
	if m.imports == nil {
		return next(p)
	}
	return m.imports(m, p, next)
}

func (m *mutant) AwaitCommits(ctx context.Context, p driver.AwaitCommitsParams) error {
	if m.awaitCommits == nil {
		return m.Store.AwaitCommits(ctx, p)
	}
	return m.awaitCommits(m, ctx)
}

// exportingOnly returns an Export that leaves out the entries for which keep returns false.
func exportingOnly(keep func(*driver.Entry) bool) func(*mutant, driver.ExportParams, exportNext) error {
	return func(_ *mutant, p driver.ExportParams, next exportNext) error {
		yield := p.Yield
		p.Yield = func(e driver.Entry) error {
			if !keep(&e) {
				return nil
			}
			return yield(e)
		}
		return next(p)
	}
}

func changingExports(change func(*driver.Entry)) func(*mutant, driver.ExportParams, exportNext) error {
	return exportingOnly(func(e *driver.Entry) bool {
		change(e)
		return true
	})
}

func changingImports(change func(*mutant, *driver.Entry)) func(*mutant, driver.ImportParams, importNext) error {
	return func(m *mutant, p driver.ImportParams, next importNext) error {
		p.Entries = slices.Clone(p.Entries)
		for i := range p.Entries {
			change(m, &p.Entries[i])
		}
		return next(p)
	}
}
