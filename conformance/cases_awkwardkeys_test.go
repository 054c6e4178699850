package conformance

import (
	"context"
	"strings"
	"testing"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
)

func cutAt(separator string) func(string) string {
	return func(s string) string {
		before, _, _ := strings.Cut(s, separator)
		return before
	}
}

// misreadings are the ways in which a driver can misread a scope or an ID.
var misreadings = map[string]func(string) string{
	"folds the case":      strings.ToLower,
	"trims blanks":        strings.TrimSpace,
	"drops accents":       strings.NewReplacer("á", "a").Replace,
	"mends invalid UTF-8": func(s string) string { return strings.ToValidUTF8(s, "\ufffd") },
	"cuts long names":     func(s string) string { return s[:min(len(s), driver.MaxKeyPart-1)] },
	"parses a number":     func(s string) string { return strings.TrimPrefix(s, "0") },
	"drops brackets":      withoutBrackets,
	"cuts at NUL":         cutAt("\x00"),
	"cuts at a colon":     cutAt(":"),
	"cuts at a slash":     cutAt("/"),
	"cuts at a hash":      cutAt("#"),
	"cuts at a backslash": cutAt(`\`),
	"cuts at a tilde":     cutAt("~"),
}

// misreadingCall is a driver in which a single call misreads the key that it takes or returns.
type misreadingCall struct {
	caughtBy  string
	onlyScope bool // the call takes no ID
	fault     func(misread func(driver.Key) driver.Key) fault
}

var misreadingCalls = map[string]misreadingCall{
	"Renew": {caughtBy: "keys/bytes-distinguish", fault: func(misread func(driver.Key) driver.Key) fault {
		return fault{renew: misreadingParams[driver.RenewResult](func(p *driver.RenewParams) { p.Key = misread(p.Key) })}
	}},
	"Release": {caughtBy: "keys/bytes-distinguish", fault: func(misread func(driver.Key) driver.Key) fault {
		return fault{release: misreadingParams[driver.ReleaseResult](func(p *driver.ReleaseParams) { p.Key = misread(p.Key) })}
	}},
	"Inspect": {caughtBy: "keys/bytes-distinguish", fault: func(misread func(driver.Key) driver.Key) fault {
		return fault{inspect: misreadingParams[driver.InspectResult](func(p *driver.InspectParams) { p.Key = misread(p.Key) })}
	}},
	"Inspect's result": {caughtBy: "keys/bytes-distinguish", fault: func(misread func(driver.Key) driver.Key) fault {
		return fault{inspect: misreadingResult[driver.InspectParams](func(res *driver.InspectResult) { res.Record.Key = misread(res.Record.Key) })}
	}},
	"Resolve": {caughtBy: "keys/bytes-distinguish", fault: func(misread func(driver.Key) driver.Key) fault {
		return fault{resolve: misreadingParams[driver.ResolveResult](func(p *driver.ResolveParams) { p.Key = misread(p.Key) })}
	}},
	"List": {caughtBy: "inspecting/lists-every-record", onlyScope: true, fault: func(misread func(driver.Key) driver.Key) fault {
		return fault{list: misreadingParams[driver.ListResult](func(p *driver.ListParams) { p.Scope = misread(driver.Key{Scope: p.Scope}).Scope })}
	}},
	"List's result": {caughtBy: "inspecting/lists-every-record", fault: func(misread func(driver.Key) driver.Key) fault {
		return fault{list: misreadingResult[driver.ListParams](func(res *driver.ListResult) {
			for i, r := range res.Records {
				res.Records[i].Key = misread(r.Key)
			}
		})}
	}},
	"Unfinished": {caughtBy: "resuming/finds-what-a-dead-owner-has-left", onlyScope: true, fault: func(misread func(driver.Key) driver.Key) fault {
		return fault{searches: func(p *driver.UnfinishedParams) { p.Scope = misread(driver.Key{Scope: p.Scope}).Scope }}
	}},
	"Unfinished's result": {caughtBy: "resuming/finds-what-a-dead-owner-has-left", fault: func(misread func(driver.Key) driver.Key) fault {
		return fault{unfinished: misreadingResult[driver.UnfinishedParams](func(res *driver.UnfinishedResult) {
			for i, k := range res.Keys {
				res.Keys[i].Key = misread(k.Key)
			}
		})}
	}},
	"Postpone": {caughtBy: "resuming/one-caller-gets-a-key", fault: func(misread func(driver.Key) driver.Key) fault {
		return fault{postpones: func(m *mutant, p driver.PostponeParams) bool {
			p.Key = misread(p.Key)
			res, _ := m.Store.Postpone(context.Background(), p)
			return res.Postponed
		}}
	}},
	"Steps": {caughtBy: "steps/are-listed", fault: func(misread func(driver.Key) driver.Key) fault {
		return fault{steps: misreadingParams[driver.StepsResult](func(p *driver.StepsParams) { p.Key = misread(p.Key) })}
	}},
	"a step's Complete": {caughtBy: "steps/live-as-long-as-their-key", fault: func(misread func(driver.Key) driver.Key) fault {
		return fault{complete: misreadingParams[driver.CompleteResult](func(p *driver.CompleteParams) {
			if p.Step != nil {
				p.Step = &driver.StepOf{Key: misread(p.Step.Key), Generation: p.Step.Generation, Name: p.Step.Name}
			}
		})}
	}},
	"Schedule": {caughtBy: "scheduling/commit-makes-the-key-unfinished", fault: func(misread func(driver.Key) driver.Key) fault {
		return fault{schedule: func(m *mutant, ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
			p.Key = misread(p.Key)
			return m.Store.Schedule(ctx, p)
		}}
	}},
	"Transact": {caughtBy: "transactions/duplicate-replays", fault: misreadingTransact},
	"Overlaps": {caughtBy: "abilities/overlapper-sees-the-same-records", onlyScope: true, fault: func(misread func(driver.Key) driver.Key) fault {
		return fault{overlaps: func(p driver.OverlapParams) bool { return misread(driver.Key{Scope: p.Scope}).Scope == p.OtherScope }}
	}},
}

func misreadingParams[R, P any](change func(*P)) func(*mutant, P, func(P) (R, error)) (R, error) {
	return func(_ *mutant, p P, next func(P) (R, error)) (R, error) {
		change(&p)
		return next(p)
	}
}

func misreadingResult[P, R any](change func(*R)) func(*mutant, P, func(P) (R, error)) (R, error) {
	return func(_ *mutant, p P, next func(P) (R, error)) (R, error) {
		res, err := next(p)
		change(&res)
		return res, err
	}
}

func misreadingTransact(misread func(driver.Key) driver.Key) fault {
	return fault{
		transact: func(_ *mutant, ctx context.Context, p driver.TransactParams, fn driver.TransactFunc, next transactFunc) (driver.TransactResult, error) {
			p.Claim.Key = misread(p.Claim.Key)
			return next(ctx, p, func(ctx context.Context, c driver.ClaimResult) (driver.CompleteParams, error) {
				done, err := fn(ctx, c)
				done.Key = p.Claim.Key
				return done, err
			})
		},
	}
}

func TestEveryCallThatMisreadsAKeyIsCaught(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it runs the suite many times")
	for name, call := range misreadingCalls {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if r := call.fault(func(k driver.Key) driver.Key { return k }).runCase(t, call.caughtBy); r.Failed() {
				t.Fatalf("%s failed without a mistake:\n%s", call.caughtBy, r.text())
			}

			for mistake, misread := range misreadings {
				inScope := func(k driver.Key) driver.Key { return driver.Key{Scope: misread(k.Scope), ID: k.ID} }
				if !call.fault(inScope).runCase(t, call.caughtBy).Failed() {
					t.Errorf("%s passed a driver that %s in the scope", call.caughtBy, mistake)
				}
				inID := func(k driver.Key) driver.Key { return driver.Key{Scope: k.Scope, ID: misread(k.ID)} }
				if !call.onlyScope && !call.fault(inID).runCase(t, call.caughtBy).Failed() {
					t.Errorf("%s passed a driver that %s in the ID", call.caughtBy, mistake)
				}
			}
		})
	}
}
