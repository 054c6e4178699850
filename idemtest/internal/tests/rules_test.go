package tests_test

import (
	"context"
	"database/sql"
	"errors"
	"net/http"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/idemtest"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/failing"
)

// rule is a handler that either breaks or follows a rule in docs/how-to/use-transactions.md#keep-your-own-transaction.
type rule struct {
	subtest string // one that finds the mistake, or "" if the run without faults does
	finding string
	remedy  string
	options []idemtest.Option
	build   func(s service, mistaken bool) idemtest.Call
}

var ignoringAudit = []idemtest.Option{idemtest.IgnoreWrites("audit")}

var rules = map[string]rule{
	"don't enlist the audit of a failure": {
		subtest: "outage_before_UPDATE_accounts",
		finding: "the enlisted transaction committed INSERT audit, which it doesn't without a fault",
		remedy:  "Enlist only the transaction that makes the change",
		build: func(s service, mistaken bool) idemtest.Call {
			return s.serve(func(ctx context.Context) error {
				switch err := s.pay(ctx); {
				case err == nil:
					return nil
				case mistaken:
					return errors.Join(err, s.inTx(ctx, s.enlist, exec(audit)))
				default:
					return errors.Join(err, s.inTx(ctx, exec(audit)))
				}
			})
		},
	},
	"enlist the transaction that makes the change": {
		subtest: "crash_before_UPDATE_accounts",
		finding: "UPDATE accounts was committed 0 times, but once without a fault",
		remedy:  "Make this write in the one transaction that you enlist, because a write outside it can be lost.",
		options: ignoringAudit,
		build: func(s service, mistaken bool) idemtest.Call {
			first, second := []work{exec(audit)}, []work{s.enlist, withdraw}
			if mistaken {
				first, second = []work{s.enlist, exec(audit)}, []work{withdraw}
			}
			return s.serve(func(ctx context.Context) error {
				if err := s.inTx(ctx, first...); err != nil {
					return err
				}
				return s.inTx(ctx, second...)
			})
		},
	},
	"don't write before the transaction": {
		subtest: "outage_before_COMMIT",
		finding: "INSERT payments was committed 2 times, but once without a fault",
		remedy:  "because a write outside it can repeat. If that's harmless, pass a word from the statement to idemtest.IgnoreWrites.",
		build: func(s service, mistaken bool) idemtest.Call {
			return s.serve(func(ctx context.Context) error {
				if !mistaken {
					return s.pay(ctx)
				}
				if err := s.execOnPool(ctx, record); err != nil {
					return err
				}
				return s.inTx(ctx, s.enlist, withdraw)
			})
		},
	},
	"send a key to a provider": {
		subtest: "outage_before_COMMIT",
		finding: "charge happened 2 times",
		remedy:  "Send the provider the same key on every run.",
		build: func(s service, mistaken bool) idemtest.Call {
			charge := s.process.Effect("charge", idemtest.Keyed())
			return s.serve(func(ctx context.Context) error {
				return s.inTx(ctx, s.enlist, withdraw, func(ctx context.Context, _ *sql.Tx) error {
					if mistaken {
						return testenv.ErrorOf(charge.Do(ctx, ""))
					}
					run, _ := idem.FromContext(ctx)
					return testenv.ErrorOf(charge.Do(ctx, run.StepKey("charge")))
				})
			})
		},
	},
	"enqueue what must follow the commit": {
		subtest: "lost_reply_to_COMMIT",
		finding: "email was lost",
		remedy:  "Enqueue the effect in the transaction with idem.Later",
		build: func(s service, mistaken bool) idemtest.Call {
			email := s.process.Effect("email", idemtest.After(), idemtest.MayRepeat())
			send := func(ctx context.Context) error { return testenv.ErrorOf(email.Do(ctx, "")) }
			enqueue := s.job(send)
			return s.serve(func(ctx context.Context) error {
				if !mistaken {
					return s.inTx(ctx, enqueue, withdraw)
				}
				if err := s.pay(ctx); err != nil {
					return err
				}
				return send(ctx)
			})
		},
	},
	"don't report a failure as a success": {
		subtest: "outage_before_UPDATE_accounts",
		finding: "the call succeeded, but no enlisted transaction committed",
		remedy:  "If UPDATE accounts fails, respond with a 5xx status, because idem replays a success to every retry.",
		build: func(s service, mistaken bool) idemtest.Call {
			return s.serve(func(ctx context.Context) error { return ignoreIf(mistaken, s.pay(ctx)) })
		},
	},
	"add Retry-After to a 4xx if a retry might succeed": {
		subtest: "outage_before_SELECT_accounts",
		finding: "a temporary failure of SELECT accounts became the call's final outcome",
		remedy:  "If SELECT accounts fails unexpectedly, respond with a 5xx status",
		build: func(s service, mistaken bool) idemtest.Call {
			return post(s.protect(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if s.read(r.Context()) == nil && s.pay(r.Context()) == nil {
					return
				}
				if !mistaken {
					w.Header().Set("Retry-After", "1")
				}
				w.WriteHeader(http.StatusBadRequest)
			})))
		},
	},
	"respond with a 5xx if Enlist fails": {
		subtest: "outage_before_Enlist",
		finding: "a temporary failure of Enlist became the call's final outcome",
		remedy:  "If Enlist fails unexpectedly, respond with a 5xx status",
		build: func(s service, mistaken bool) idemtest.Call {
			enlist := func(ctx context.Context, tx *sql.Tx) error { return declineIf(mistaken, s.enlist(ctx, tx)) }
			return s.serve(func(ctx context.Context) error { return s.inTx(ctx, enlist, withdraw) })
		},
	},
	"respond with a 5xx if Commit fails": {
		subtest: "lost_reply_to_COMMIT",
		finding: "the client was told that the call failed, but its transaction committed",
		remedy:  "If Commit fails, respond with a 5xx status, because a commit whose reply was lost may have gone through.",
		build: func(s service, mistaken bool) idemtest.Call {
			return s.serve(func(ctx context.Context) error {
				tx, err := s.begin(ctx, s.enlist, withdraw)
				if err != nil {
					return err
				}
				return declineIf(mistaken, tx.Commit())
			})
		},
	},
	"don't declare a lost commit reply final": {
		subtest: "lost_reply_to_COMMIT",
		finding: "the client was told that the call failed, but its transaction committed",
		remedy:  "If Commit fails,",
		build:   payWithClassifier,
	},
	"don't declare a failed statement final": {
		subtest: "outage_before_UPDATE_accounts",
		finding: "a temporary failure of UPDATE accounts became the call's final outcome",
		remedy:  "If UPDATE accounts fails unexpectedly,",
		build:   payWithClassifier,
	},
	"don't respond to ErrResultOmitted with a 5xx": {
		subtest: "lost_reply_to_COMMIT",
		finding: "the client was told that the call failed, but its transaction committed",
		remedy:  "Don't report response_omitted or ErrResultOmitted as a failure",
		build: func(s service, mistaken bool) idemtest.Call {
			return post(responding(func(ctx context.Context) error {
				err := idem.Do(ctx, "k-1", s.pay, idem.On(s.payments))
				if !mistaken && errors.Is(err, idem.ErrResultOmitted) {
					return nil
				}
				return err
			}))
		},
	},
	"don't commit without a write, unless it's declared optional": {
		subtest: "outage_before_INSERT_audit",
		finding: "INSERT audit",
		remedy:  "roll back instead of committing the rest. If that's harmless, pass a word from the statement to idemtest.IgnoreWrites.",
		build: func(s service, mistaken bool) idemtest.Call {
			auditInSavepoint := func(ctx context.Context, tx *sql.Tx) error {
				err := exec(audit)(ctx, tx)
				if mistaken && err != nil {
					return exec("ROLLBACK TO optional")(ctx, tx)
				}
				return err
			}
			return s.serve(func(ctx context.Context) error {
				return s.inTx(ctx, s.enlist, withdraw, exec("SAVEPOINT optional"), auditInSavepoint)
			})
		},
	},
	"don't decline after the commit": {
		subtest: "outage_before_SELECT_accounts",
		finding: "the client was told that the call failed, but its transaction committed",
		remedy:  "If anything fails after the commit, respond with a 5xx status",
		build: func(s service, mistaken bool) idemtest.Call {
			return s.serve(func(ctx context.Context) error {
				if err := s.pay(ctx); err != nil {
					return err
				}
				return declineIf(mistaken, s.read(ctx))
			})
		},
	},
	"don't report a retry loop's ErrConfig as a decline": {
		subtest: "lost_reply_to_COMMIT",
		finding: "the client was told that the call failed, but its transaction committed",
		remedy:  "Have your loop retry only deadlocks and serialization failures.",
		build: func(s service, mistaken bool) idemtest.Call {
			return s.serve(func(ctx context.Context) error {
				if s.pay(ctx) == nil {
					return nil
				}
				return declineIf(mistaken, s.pay(ctx))
			})
		},
	},
	"never ignore the error from Commit": {
		subtest: "outage_before_COMMIT",
		finding: "the call succeeded, but no enlisted transaction committed",
		remedy:  "Check the error from Commit, and return a transient error.",
		build: func(s service, mistaken bool) idemtest.Call {
			pay := func(ctx context.Context) error {
				tx, err := s.begin(ctx, s.enlist, withdraw)
				if err != nil {
					return err
				}
				return ignoreIf(mistaken, tx.Commit())
			}
			return idemtest.Do(func(ctx context.Context) error { return idem.Do(ctx, "k-1", pay, idem.On(s.payments)) })
		},
	},
	"abort the response if the commit fails after the status": {
		subtest: "outage_before_COMMIT",
		finding: "the call succeeded, but no enlisted transaction committed",
		remedy:  "If you already sent a status, panic with http.ErrAbortHandler.",
		build: func(s service, mistaken bool) idemtest.Call {
			return post(s.protect(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				tx, err := s.begin(r.Context(), s.enlist, withdraw)
				if err != nil {
					w.WriteHeader(http.StatusInternalServerError)
					return
				}
				w.WriteHeader(http.StatusCreated)
				if ignoreIf(mistaken, tx.Commit()) != nil {
					panic(http.ErrAbortHandler)
				}
			})))
		},
	},
	"never ignore the error from a statement": {
		subtest: "outage_before_INSERT_payments",
		finding: "INSERT payments was committed 0 times, but once without a fault",
		remedy:  "Check the error from INSERT payments, and roll back instead of committing the rest.",
		build: func(s service, mistaken bool) idemtest.Call {
			insert := func(ctx context.Context, tx *sql.Tx) error { return ignoreIf(mistaken, exec(record)(ctx, tx)) }
			return s.serve(func(ctx context.Context) error { return s.inTx(ctx, s.enlist, withdraw, insert) })
		},
	},
	"roll back before the handler returns": {
		subtest: "outage_before_UPDATE_accounts",
		finding: "the call returned without ending its enlisted transaction",
		remedy:  "Defer Rollback right after Begin",
		build: func(s service, mistaken bool) idemtest.Call {
			return s.serve(func(ctx context.Context) error {
				ctx, cancel := context.WithCancel(ctx)
				defer cancel() // this alone rolls back a transaction that was begun with ctx
				if mistaken {
					ctx = context.WithoutCancel(ctx)
				}
				tx, err := s.begin(ctx, s.enlist)
				if err != nil {
					return err
				}
				if err := withdraw(ctx, tx); err != nil {
					return err
				}
				return tx.Commit()
			})
		},
	},
	"commit inside idem's middleware": {
		finding: "idem reported a misused transaction",
		remedy:  "commit or roll back before you return",
		build: func(s service, mistaken bool) idemtest.Call {
			var tx *sql.Tx
			handler := responding(func(ctx context.Context) (err error) {
				tx, err = s.begin(context.WithoutCancel(ctx), s.enlist, withdraw)
				return err
			})
			committing := func(next http.Handler) http.Handler {
				return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					if next.ServeHTTP(w, r); tx != nil && tx.Commit() != nil {
						panic(http.ErrAbortHandler)
					}
				})
			}
			if mistaken {
				return post(committing(s.protect(handler)))
			}
			return post(s.protect(committing(handler)))
		},
	},
	"derive the context from the request's": {
		finding: "idem reported a misused transaction",
		remedy:  "context",
		build: func(s service, mistaken bool) idemtest.Call {
			return s.serve(func(ctx context.Context) error {
				if mistaken {
					ctx = context.Background()
				}
				return s.pay(ctx)
			})
		},
	},
	"enlist outside any savepoint": {
		subtest: "outage_before_INSERT_audit",
		finding: "the call succeeded, but no enlisted transaction committed",
		remedy:  "Enlist the outermost transaction, outside any savepoint",
		options: ignoringAudit,
		build: func(s service, mistaken bool) idemtest.Call {
			first, second := s.enlist, exec("SAVEPOINT optional")
			if mistaken {
				first, second = second, first
			}
			auditIfPossible := func(ctx context.Context, tx *sql.Tx) error {
				if exec(audit)(ctx, tx) == nil {
					return nil
				}
				return exec("ROLLBACK TO optional")(ctx, tx)
			}
			return s.serve(func(ctx context.Context) error { return s.inTx(ctx, first, second, auditIfPossible, withdraw) })
		},
	},
}

// payWithClassifier returns the database's errors unchanged. If it's mistaken, its classifier calls
// all of them final.
func payWithClassifier(s service, mistaken bool) idemtest.Call {
	classifier := idem.WithClassifier(func(err error) idem.FailureKind {
		if mistaken || errors.Is(err, errDeclined) {
			return idem.KindDomain
		}
		return idem.KindUnknown
	})
	return idemtest.Func(func(ctx context.Context) (string, error) {
		return "paid", idem.Do(ctx, "k-1", s.pay, idem.On(s.payments), classifier)
	})
}

func TestHandlerThatBreaksARuleIsToldHowToFixIt(t *testing.T) {
	t.Parallel()
	for name, r := range rules {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			report := failing.Run(t, r.subtest, func(t *testing.T) {
				t.Helper()
				newBank(t).explore(t, func(s service) idemtest.Call { return r.build(s, true) }, r.options...)
			})
			failing.WantInOrder(t, report, r.finding, "  process 1  ", r.remedy)
		})
	}
}

func TestHandlerThatFollowsARulePasses(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it tries each fault with each rule")
	for name, r := range rules {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBank(t)
			options := append([]idemtest.Option{b.endingWith(1500)}, r.options...)
			if !testenv.All() { // these never hit a statement, and other tests cover them
				options = append(options, idemtest.Without(idemtest.Cancel, idemtest.Duplicate, idemtest.Pause))
			}
			b.explore(t, func(s service) idemtest.Call { return r.build(s, false) }, options...)
		})
	}
}

func TestRetryOfACommitMayFailBecauseOfASecondFault(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it tries many pairs of faults")
	b := newBank(t)
	b.explore(t, func(s service) idemtest.Call {
		email := s.process.Effect("email", idemtest.Keyed())
		return post(responding(func(ctx context.Context) error {
			err := idem.Do(ctx, "k-1", s.pay, idem.On(s.payments))
			if err != nil && !errors.Is(err, idem.ErrResultOmitted) {
				return err
			}
			return testenv.ErrorOf(email.Do(ctx, "k-1"))
		}))
	}, b.endingWith(1500), idemtest.WithSecondFault(100), idemtest.Without(idemtest.Cancel, idemtest.Duplicate, idemtest.Pause))
}
