package recipes_test

// This file follows settle-an-unknown-outcome.md.

import (
	"context"
	"crypto/rand"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemgrpc"
)

func (s *shop) correctToNotRun(key string) {
	s.t.Helper()
	fence := strings.TrimSpace(s.runScript("idem show " + key + " --json | jq .fence"))
	s.idem("resolve", key, "--replace", "--fence", fence, "--not-run", "--yes", "--why", "it had no effect")
}

// startAtMostOncePayouts returns a function that reserves funds, pays a provider that has no
// idempotency keys, and then books or releases them.
func (s *shop) startAtMostOncePayouts() func(key string) error {
	p := s.start()
	payouts, ledger := p.op("payouts", idem.AtMostOnce, declines), p.op("ledger", idem.ExactlyOnce)
	payOut := func(ctx context.Context) (string, error) {
		if err := bookStep(ctx, ledger, "reserve"); err != nil {
			return "", err
		}
		id, err := s.bank.pay(rand.Text(), "tea")
		if errors.Is(err, errDeclined) {
			if err := bookStep(ctx, ledger, "release"); err != nil {
				return "", err
			}
		}
		if err != nil {
			return "", err
		}
		return id, bookStep(ctx, ledger, "book")
	}
	return func(key string) error {
		return p.untilCrash(func() error { return testenv.ErrorOf(idem.Execute(p.ctx, key, payOut, idem.On(payouts))) })
	}
}

func TestSettledPayoutIsPaidOnceAndOnlyNotRunFinishesItsSteps(t *testing.T) {
	t.Parallel()
	for f, c := range map[fault]struct{ flag, wantLedger string }{
		lostRequest: {"--not-run", "reserve, book"},
		lostReply:   {`--succeeded="id"`, "reserve"}, // the operator must book it
		crash:       {`--succeeded="id"`, "reserve"},
	} {
		t.Run(string(f), func(t *testing.T) {
			t.Parallel()
			s := newShop(t)
			s.bank.next(f)
			expect(t, "the first call failed", s.startAtMostOncePayouts()("p7") != nil, true)
			s.pass(time.Hour)
			expect(t, "unknown outcomes", s.listed("unknown"), []string{"p7"})

			s.idem("resolve", "p7", c.flag, "--no-check", "--yes", "--why", "the provider's export")
			payOut := s.startAtMostOncePayouts()
			for range 2 {
				testenv.Must(t, payOut("p7"))
			}
			expect(t, "ledger", s.ledger(), c.wantLedger)
			expect(t, "charges", s.bank.charges(), "tea")
		})
	}
}

func TestPayoutThatReleasedItsFundsNeedsANewRequest(t *testing.T) {
	t.Parallel()
	for key, wantLedger := range map[string]string{
		"p8": "reserve, release, reserve, book",
		"p7": "reserve, release, book", // the mistake that the guide warns about
	} {
		t.Run(key, func(t *testing.T) {
			t.Parallel()
			s := newShop(t)
			payOut := s.startAtMostOncePayouts()
			s.bank.next(decline)
			expect(t, "the first call", payOut("p7"), errDeclined)

			if key == "p7" {
				s.correctToNotRun(key)
			}
			testenv.Must(t, payOut(key))
			expect(t, "ledger", s.ledger(), wantLedger)
			expect(t, "charges", s.bank.charges(), "tea")
		})
	}
}

func TestSagaReleasesItsFundsOnlyIfTheDeclineIsRecordedFromCode(t *testing.T) {
	t.Parallel()
	for _, fromCode := range []bool{true, false} {
		s := newShop(t)
		g := s.startSaga()
		payments := g.payAtMostOnce()
		s.bank.next(lostRequest)
		expect(t, "the first request", g.request(teaPayout), http.StatusServiceUnavailable)

		reference, wantLedger := s.listed("unknown")[0], "reserve"
		if fromCode {
			testenv.Must(t, payments.Resolve(g.ctx, reference, idem.Failed(errDeclined)))
			wantLedger += ", release"
		} else {
			s.idem("resolve", reference, "--failed", errDeclined.Error(), "--yes", "--why", "the provider's export")
		}
		g.resume(time.Hour, 1, g.payouts)
		expect(t, "ledger", s.ledger(), wantLedger)
		expect(t, "charges", s.bank.charges(), "")
	}
}

func TestDeclineOfAnRPCMustBeRecordedAsItsStatus(t *testing.T) {
	t.Parallel()
	const method = healthpb.Health_Check_FullMethodName // it stands in for a generated method
	s := newShop(t)
	p := s.start()
	payments, ledger := p.op("payments", idem.AtMostOnce, declines), p.op("ledger", idem.ExactlyOnce)
	protect := must(idemgrpc.UnaryServerInterceptor(map[string]*idem.Operation{method: payments},
		idemgrpc.WithoutPrincipal(), idemgrpc.WithLogger(s.log.Logger())))
	call := func(key string) codes.Code {
		ctx := metadata.NewIncomingContext(p.ctx, metadata.Pairs(idemgrpc.KeyEntry, key))
		_, err := protect(ctx, new(healthpb.HealthCheckRequest), &grpc.UnaryServerInfo{FullMethod: method},
			func(ctx context.Context, _ any) (any, error) {
				if err := bookStep(ctx, ledger, key); err != nil {
					return nil, err
				}
				return new(healthpb.HealthCheckResponse), testenv.ErrorOf(s.payForTea(ctx))
			})
		return status.Code(err)
	}

	s.bank.next(lostRequest, lostRequest)
	call("status")
	call("error")
	for key, failure := range map[string]error{"status": status.Error(codes.FailedPrecondition, "declined"), "error": errDeclined} {
		testenv.Must(t, payments.Resolve(p.ctx, key, idem.Failed(failure), idemgrpc.KeyOptions(method, "")...))
	}
	expect(t, "the retry after a status was recorded", call("status"), codes.FailedPrecondition)
	expect(t, "the retry after the service's own error was recorded", call("error"), codes.Unknown)
	expect(t, "ledger", s.ledger(), "status, error")
	expect(t, "charges", s.bank.charges(), "")
}

// The settler updates the row before it records the outcome, so a crash between the two repeats the
// update.
func TestSettlerThatCrashesBooksOnceOnlyIfItChangesAPendingRow(t *testing.T) {
	t.Parallel()
	for update, wantLedger := range map[string]string{
		"INSERT INTO ledger (entry) VALUES ('book')": "book, book",
		`WITH paid AS (UPDATE payouts SET status = 'paid' WHERE status = 'pending' RETURNING 1)
		INSERT INTO ledger (entry) SELECT 'book' FROM paid`: "book",
	} {
		s := newShop(t)
		s.exec("CREATE TABLE payouts AS SELECT 'pending' AS status")
		p := s.start()
		payouts := p.op("payouts", idem.AtMostOnce)
		s.bank.next(lostReply)
		expect(t, "the payout", testenv.ErrorOf(idem.Execute(p.ctx, "p7", s.payForTea, idem.On(payouts))), errTimeout)

		for _, crashes := range []bool{true, false, false} {
			for unknown, err := range payouts.Unknown(p.ctx) {
				testenv.Must(t, err)
				s.exec(update)
				if !crashes {
					must(unknown.Resolve(p.ctx, idem.Succeeded("id of tea")))
				}
			}
			s.passAndPurge(3 * day)
		}
		expect(t, "ledger", s.ledger(), wantLedger)
	}
}

func TestNullForAFunctionWithAResultIsReplayedAsTheZeroValue(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	p := s.start()
	payouts := idem.On(p.op("payouts", idem.AtMostOnce))
	s.bank.next(lostReply)
	expect(t, "the payout", testenv.ErrorOf(idem.Execute(p.ctx, "p7", s.payForTea, payouts)), errTimeout)

	s.resolveKey("p7", "--succeeded", "null", "--no-check")
	expect(t, "the replayed ID", must(idem.Execute(p.ctx, "p7", s.payForTea, payouts)), "")
}

func TestRecordedOutcomeIsExtendedByCorrectingItWithALongerRetention(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	p := s.start()
	payouts := p.op("payouts", idem.AtMostOnce, idem.WithRetention(day))
	pay := executeOn(payouts, p.fulfill, idem.WithRetention(30*day))
	for _, order := range []string{"extended", "left"} {
		s.bank.next(lostReply)
		expect(t, order, p.send(pay, order), errTimeout)
		testenv.Must(t, payouts.Resolve(p.ctx, order, idem.Succeeded("id of "+order)))
	}
	longer := must(payouts.With(idem.WithRetention(30 * day)))
	seen, _, err := longer.Inspect(p.ctx, "extended")
	testenv.Must(t, err)
	testenv.Must(t, longer.Correct(p.ctx, "extended", idem.Succeeded("id of extended"), idem.IfUnchanged(seen)))

	s.passAndPurge(3 * day)
	s.bank.forgetKeys()
	testenv.Must(t, p.send(pay, "extended"))
	testenv.Must(t, p.send(pay, "left"))
	expect(t, "charges", s.bank.charges(), "extended, left, left")
}
