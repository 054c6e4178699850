package recipes_test

// This file follows the advice in errors, log lines, and doc comments. Each test checks the wording
// that it follows, and also makes the mistake that the message warns about.

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemgin"
	"github.com/idem-go/idem/transports/idemhttp"
)

// expectAdvice checks that a message contains each phrase, regardless of its line breaks.
func expectAdvice(t *testing.T, message any, phrases ...string) {
	t.Helper()
	text := strings.Join(strings.Fields(fmt.Sprint(message)), " ")
	for _, phrase := range phrases {
		if !strings.Contains(text, phrase) {
			t.Errorf("got the message %q, want it to contain %q", text, phrase)
		}
	}
}

// commentAbove returns the doc comment of a declaration in the root package.
func commentAbove(file, declaration string) string {
	before, _, _ := strings.Cut(string(must(os.ReadFile("../../../"+file))), "\n"+declaration)
	paragraphs := strings.Split(before, "\n\n")
	return strings.ReplaceAll(paragraphs[len(paragraphs)-1], "//", "")
}

// followAndIgnore runs a test once for a reader who heeds the message's warning, and once for one
// who doesn't.
func followAndIgnore(t *testing.T, wantFollowed, wantIgnored string, test func(t *testing.T, s *shop, follows bool) string) {
	t.Helper()
	for name, want := range map[string]string{"followed": wantFollowed, "ignored": wantIgnored} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			expect(t, "the effects", test(t, newShop(t), name == "followed"), want)
		})
	}
}

func TestMessageAboutRefusalsKeepsTheirWritesFromCommitting(t *testing.T) {
	t.Parallel()
	followAndIgnore(t, "100", "600", func(t *testing.T, s *shop, follows bool) string {
		t.Helper()
		p := s.start()
		_, err := idem.New("transfers", p.store, idem.ExactlyOnce, declines)
		expectAdvice(t, err, "if a refusal must be final", "declare-failures.md#failures-under-exactlyonce")

		s.exec("INSERT INTO ledger (entry) VALUES ('100')")
		transfers := p.op("transfers", idem.ExactlyOnce)
		senderHasFunds := false
		transfer := func(ctx context.Context) (string, error) {
			if follows && !senderHasFunds {
				return "refused", nil
			}
			if err := book(ctx, "500"); err != nil {
				return "", err
			}
			if !senderHasFunds {
				return "refused", nil
			}
			return "paid", book(ctx, "-500")
		}
		expect(t, "the transfer", must(idem.Execute(p.ctx, "t1", transfer, idem.On(transfers))), "refused")
		senderHasFunds = true
		expect(t, "its retry", must(idem.Execute(p.ctx, "t1", transfer, idem.On(transfers))), "refused")
		return s.text("SELECT sum(entry::int) FROM ledger")
	})
}

// payOpenInvoices pays whichever of the invoices A and B the ledger lacks, in a step for each.
func (p *process) payOpenInvoices(stepName func(position int, invoice string) string) error {
	return idem.Do(p.ctx, "batch", func(ctx context.Context) error {
		open := p.text("SELECT coalesce(string_agg(id, ' ' ORDER BY id), '') FROM unnest('{A,B}'::text[]) id WHERE id NOT IN (SELECT entry FROM ledger)")
		for position, invoice := range strings.Fields(open) {
			_, err := idem.Step(ctx, stepName(position, invoice), func(ctx context.Context) (string, error) { return p.bank.pay(stepKey(ctx), invoice) })
			if err != nil {
				return err
			}
			p.exec("INSERT INTO ledger (entry) VALUES ($1)", invoice)
		}
		return nil
	}, idem.On(p.op("invoices", idem.AtLeastOnce)))
}

func TestMessageAboutStepNamesLeavesNoInvoiceUnpaid(t *testing.T) {
	t.Parallel()
	err := newShop(t).start().payOpenInvoices(func(int, string) string { return "pay" })
	expectAdvice(t, err, "its item's ID")

	followAndIgnore(t, "A, B", "A", func(t *testing.T, s *shop, follows bool) string {
		t.Helper()
		stepName := func(position int, invoice string) string {
			if follows {
				return invoice
			}
			return strconv.Itoa(position)
		}
		p := s.start()
		s.bank.next(none, lostRequest)
		expect(t, "the first run", p.payOpenInvoices(stepName), errTimeout)
		testenv.Must(t, p.payOpenInvoices(stepName))
		return s.bank.charges()
	})
}

func TestMessageAboutStepNamesKeepsTheFailedCallFromPayingAgain(t *testing.T) {
	t.Parallel()
	followAndIgnore(t, "A, B", "A, A, B", func(t *testing.T, s *shop, follows bool) string {
		t.Helper()
		p := s.start()
		invoices := p.op("invoices", idem.AtLeastOnce)
		payBoth := func(stepNames ...string) error {
			return idem.Do(p.ctx, "batch", func(ctx context.Context) error {
				for i, invoice := range []string{"A", "B"} {
					_, err := idem.Step(ctx, stepNames[i], func(ctx context.Context) (string, error) { return s.bank.pay(stepKey(ctx), invoice) })
					if err != nil {
						return err
					}
				}
				return nil
			}, idem.On(invoices))
		}
		expectAdvice(t, payBoth("pay", "pay"), "a renamed step runs again", "build-a-saga.md#name-the-steps")

		if follows {
			must(s.bank.pay("manually", "B"))
			s.resolveKey("batch", "--succeeded", "null", "--no-check", "--skip-steps")
		}
		testenv.Must(t, payBoth("pay A", "pay B"))
		return s.bank.charges()
	})
}

func TestMessageAboutDeadLettersKeepsAStepFromRepeating(t *testing.T) {
	t.Parallel()
	expectAdvice(t, commentAbove("later.go", "func Later["),
		"If the job has steps, finish it manually", "[Operation.Forget] repeats every step")

	followAndIgnore(t, "book", "book, book", func(t *testing.T, s *shop, follows bool) string {
		t.Helper()
		s.bank.next(decline)
		j := s.startShipper("ship")
		j.submit("e1", "Elm Street")
		s.pass(3 * day)
		s.bank.forgetKeys()

		if follows {
			must(s.bank.pay("manually", "Elm Street"))
		} else {
			testenv.Must(t, j.jobs.Forget(j.ctx, "e1", idem.WithScope("ship")))
		}
		j.submit("e1", "Elm Street")
		j.resume(time.Hour, 1, j.jobs)
		expect(t, "shipments", s.bank.charges(), "Elm Street")
		return s.ledger()
	})
}

func TestMessageAboutAFormerKeyChargesEachCallerOnce(t *testing.T) {
	t.Parallel()
	followAndIgnore(t, "ann, bob", "ann, bob, ann", func(t *testing.T, s *shop, follows bool) string {
		t.Helper()
		p := s.start()
		payments := p.op("payments", idem.AtMostOnce)
		pay := func(customer, key string, opts ...idem.ExecuteOption) error {
			charge := func(ctx context.Context) (string, error) { return s.bank.pay(stepKey(ctx), customer) }
			return testenv.ErrorOf(idem.Execute(p.ctx, key, charge, append(opts, idem.On(payments))...))
		}
		payInScope := func(customer, key string) error {
			wasUnscoped := idem.WithFormerKey(func(key string, _ []string) (string, []string) { return key, nil })
			return pay(customer, key, idem.WithScope(customer), idem.WithFingerprint(customer), wasUnscoped)
		}
		testenv.Must(t, pay("ann", "k"))
		expectAdvice(t, payInScope("bob", "k"), "inspect the record", "don't forget it", "deploy-a-change.md#if-the-deployment-adds-a-principal")
		expectAdvice(t, s.idem("show", "k"), "id of ann")

		if follows {
			testenv.Must(t, payInScope("bob", "another"))
		} else {
			testenv.Must(t, payments.Forget(p.ctx, "k"))
			testenv.Must(t, payInScope("bob", "k"))
		}
		s.pass(3 * day)
		expect(t, "ann's retry is held", errors.Is(payInScope("ann", "k"), idem.ErrOutcomeUnknown), follows)
		return s.bank.charges()
	})
}

func TestMessageAboutStepKeySparesACallThatSpansTheDeployment(t *testing.T) {
	t.Parallel()
	// The provider takes an old call's second request for a duplicate, as the message reports.
	followAndIgnore(t, "finished, unfinished, new, new", "finished, unfinished, unfinished, unfinished, new, new",
		func(t *testing.T, s *shop, follows bool) string {
			t.Helper()
			p := s.start()
			orders := p.op("orders", idem.AtLeastOnce, idem.WithRetention(7*day))
			payTwoSellers := func(order string, usesStepKey bool) error {
				pay := func(ctx context.Context) (string, error) {
					if usesStepKey {
						return s.bank.pay(stepKey(ctx), order)
					}
					run, _ := idem.FromContext(ctx)
					return s.bank.pay(run.DownstreamKey("provider"), order)
				}
				return idem.Do(p.ctx, order, func(ctx context.Context) error {
					if _, err := idem.Step(ctx, "seller 1", pay); err != nil {
						return err
					}
					return testenv.ErrorOf(idem.Step(ctx, "seller 2", pay))
				}, idem.On(orders))
			}
			testenv.Must(t, payTwoSellers("finished", false))
			s.bank.next(lostReply)
			expect(t, "the unfinished call", payTwoSellers("unfinished", false), errTimeout)
			expectAdvice(t, s.log.Lines("hazard"), "treats the second request as a duplicate", "deploy-a-change.md#change-only-new-requests", "pay again")

			for range 2 {
				for _, order := range []string{"finished", "unfinished", "new"} {
					testenv.Must(t, payTwoSellers(order, order == "new" || !follows))
				}
				s.pass(3 * day)
			}
			return s.bank.charges()
		})
}

// A generalSDKError represents both a provider's declines and its rate limits.
type generalSDKError struct{ Reply int }

func (e *generalSDKError) Error() string { return fmt.Sprint("provider error ", e.Reply) }

const sdkTypeAdvice = "never register an SDK's general-purpose error type, or its outages become final too"

// payThroughSDK turns the provider's declines into a 402, and its other errors into a 429. If
// asDecline isn't nil, it's returned instead of the 402.
func (s *shop) payThroughSDK(ctx context.Context, asDecline error) error {
	switch _, err := s.payForTea(ctx); {
	case err == nil:
		return nil
	case !errors.Is(err, errDeclined):
		return &generalSDKError{Reply: http.StatusTooManyRequests}
	case asDecline != nil:
		return asDecline
	}
	return &generalSDKError{Reply: http.StatusPaymentRequired}
}

func classifyRefusals(err error) idem.FailureKind {
	var refusal *generalSDKError
	if errors.As(err, &refusal) && refusal.Reply == http.StatusPaymentRequired {
		return idem.KindDomain
	}
	return idem.KindUnknown
}

func TestMessageAboutARoutersErrorKeepsARateLimitTransient(t *testing.T) {
	t.Parallel()
	followAndIgnore(t, "tea", "", func(t *testing.T, s *shop, follows bool) string {
		t.Helper()
		p := s.start()
		postTwice := func(key string, next fault, asDecline error, opts ...idem.OperationOption) (replayed bool) {
			// The advice is for an error that is permanent, but that a replay can't restore.
			opts = append(opts, idem.WithLogger(s.log.Logger()), idem.WithClassifier(classifyRefusals))
			payments := must(idem.New("payments", p.store, idem.AtLeastOnce, opts...))
			protect := must(idemhttp.New(payments, idemhttp.WithoutPrincipal(), idemhttp.WithLogger(s.log.Logger())))
			runs := 0
			router := gin.New()
			router.POST("/payments", idemgin.Middleware(protect), func(c *gin.Context) {
				runs++
				if err := s.payThroughSDK(c.Request.Context(), asDecline); err != nil {
					_ = c.Error(err)
					return
				}
				c.String(http.StatusCreated, "paid")
			})
			s.bank.next(next)
			for range 2 {
				r := httptest.NewRequest(http.MethodPost, "/payments", http.NoBody)
				r.Header.Set("Idempotency-Key", key)
				router.ServeHTTP(httptest.NewRecorder(), r)
			}
			return runs == 1
		}
		expect(t, "the unregistered decline is replayed", postTwice("before", decline, nil), false)
		expectAdvice(t, s.log.Lines("cannot replay"), sdkTypeAdvice, "convert only its declines to your own type")

		var asDecline error
		registered := idem.Replayable[*generalSDKError]("sdk")
		if follows {
			asDecline, registered = errDeclined, declines
		}
		expect(t, "the decline is replayed", postTwice("declined", decline, asDecline, registered), true)
		expect(t, "the rate limit is replayed", postTwice("limited", lostRequest, asDecline, registered), !follows)
		return s.bank.charges()
	})
}

func TestMessageAboutTheGuaranteeForEnlistKeepsKeysFromExpiring(t *testing.T) {
	t.Parallel()
	followAndIgnore(t, "old, new", "old, new, new", func(t *testing.T, s *shop, follows bool) string {
		t.Helper()
		e := s.startEnlistingServer()
		testenv.Must(t, idem.Do(e.ctx, "old", func(context.Context) error {
			s.exec("INSERT INTO ledger (entry) VALUES ('old')")
			return nil
		}, idem.On(e.op("payments", idem.AtMostOnce))))

		opts := []idem.OperationOption{idem.WithOwnTransaction()}
		_, err := idem.New("payments", e.store, idem.AtMostOnce, opts...)
		expectAdvice(t, err, "switching can repeat effects", "deploy-a-change.md#switch-a-route-to-enlist")

		if follows {
			opts = append(opts, idem.WithRetention(idem.RetainForever))
		}
		payments := e.op("payments", idem.AtLeastOnce, opts...)
		for range 2 {
			for _, key := range []string{"old", "new"} {
				testenv.Must(t, idem.Do(e.ctx, key, func(ctx context.Context) error { return e.pay(ctx, key) }, idem.On(payments)))
			}
			s.pass(3 * day)
		}
		return s.ledger()
	})
}
