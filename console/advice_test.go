package console_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/console"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

var (
	errCardDeclined = errors.New("card declined")
	errNoResponse   = errors.New("no response")
)

// shop has one order whose first request is in doubt. Its providers have no idempotency keys, so each request pays.
type shop struct {
	t     *testing.T
	store driver.Driver
	op    *idem.Operation
	order func(context.Context, string) (string, error)

	truth        admin.Evidence // what became of that request
	isAccepted   bool           // the provider replied that it's working on it, and says so until it's done
	isDone       bool
	searchIsDown bool
	prefersBeta  bool

	beforeRouting func() error // if set, the function fails with its error before it chooses a provider

	requests, payments int
	row                string
}

const (
	orderQuery = "?scope=4:shop,5:order,&key=o-1"
	orderPage  = "record" + orderQuery
	orderForm  = "change" + orderQuery
)

// payFunc is the part of the shop's function that differs between programs.
type payFunc func(context.Context, *shop) (string, error)

func newShop(t *testing.T, truth admin.Evidence, pay payFunc) *shop {
	t.Helper()
	s := &shop{t: t, store: stores.Memory(t), truth: truth}
	s.op = stores.Operation(t, "shop", s.store, idem.AtLeastOnce, idem.WithRetention(idem.RetainForever), idem.WithRerunWindow(time.Hour),
		idem.ReplayableSentinel("declined", errCardDeclined))
	var err error
	s.order, err = idem.Wrap(s.op, "order", idem.KeyOf(strings.Clone), func(ctx context.Context, id string) (string, error) {
		if id == "sample" {
			return idem.Step(ctx, "alpha", func(context.Context) (string, error) { return "ch_0", nil })
		}
		receipt, failure := pay(ctx, s)
		if failure != nil && !errors.Is(failure, errCardDeclined) {
			return "", failure
		}
		if _, err := idem.Step(ctx, "save", func(context.Context) (bool, error) { s.save(failure == nil); return true, nil }); err != nil {
			return "", err
		}
		return receipt, failure
	}, idem.UntilDone())
	testenv.Must(t, err)
	return s
}

func (s *shop) save(isPaid bool) { s.row = map[bool]string{true: "paid", false: "declined"}[isPaid] }

func (s *shop) send(context.Context) (string, error) {
	s.requests++
	if s.requests > 1 || s.truth == admin.TookEffect {
		s.payments++
	}
	switch {
	case s.requests > 1:
		return "ch_2", nil
	case s.isAccepted:
		return "", &idem.Waiting{ID: "pi_7"}
	}
	return "", errNoResponse
}

func (s *shop) charge(ctx context.Context, provider string) (string, error) {
	return idem.StepWithLookup(ctx, provider, idem.Provider{KeyPurpose: provider, SearchLag: 10 * time.Minute},
		func(ctx context.Context, _ string) (string, error) { return s.send(ctx) },
		func(context.Context, string) (string, bool, error) {
			switch {
			case provider != "alpha":
				return "", false, nil
			case s.searchIsDown:
				return "", false, errors.New("search is down")
			case s.isAccepted && !s.isDone:
				return "", true, &idem.Waiting{ID: "pi_7"}
			case s.truth == admin.WasDeclined:
				return "", true, errCardDeclined
			}
			return "ch_1", s.truth == admin.TookEffect, nil
		})
}

func withLookup(ctx context.Context, s *shop) (string, error) { return s.charge(ctx, "alpha") }

func withoutLookup(ctx context.Context, s *shop) (string, error) {
	return idem.Step(ctx, "alpha", s.send)
}

func withoutStep(ctx context.Context, s *shop) (string, error) { return s.send(ctx) }

func afterReserving(ctx context.Context, s *shop) (string, error) {
	if _, err := idem.Step(ctx, "reserve", func(context.Context) (bool, error) { return true, nil }); err != nil {
		return "", err
	}
	return withoutLookup(ctx, s)
}

func besideAnEmail(ctx context.Context, s *shop) (string, error) {
	isFirstRun := s.requests == 0
	receipt, err := withoutLookup(ctx, s)
	if isFirstRun {
		_, _ = idem.Step(ctx, "email", func(context.Context) (bool, error) { return false, errNoResponse })
	}
	return receipt, err
}

// besideAnotherLookup also pays a fee, whose provider never gets the first request.
func besideAnotherLookup(ctx context.Context, s *shop) (string, error) {
	isFirstRun := s.requests == 0
	_, feeErr := idem.StepWithLookup(idem.Independent(ctx), "fee", idem.Provider{KeyPurpose: "fee", SearchLag: 10 * time.Minute},
		func(context.Context, string) (bool, error) { return true, errorIf(isFirstRun) },
		func(context.Context, string) (bool, bool, error) { return false, false, errorIf(s.searchIsDown) })
	receipt, err := withLookup(idem.Independent(ctx), s)
	return receipt, cmp.Or(feeErr, err)
}

func errorIf(fails bool) error {
	if fails {
		return errNoResponse
	}
	return nil
}

func withBreaker(ctx context.Context, s *shop) (string, error) {
	switch {
	case s.beforeRouting != nil:
		return "", s.beforeRouting()
	case s.prefersBeta:
		return s.charge(ctx, "beta")
	}
	return s.charge(ctx, "alpha")
}

func failToRoute() error { return errNoResponse }

func withFallback(ctx context.Context, s *shop) (string, error) {
	if receipt, err := s.charge(ctx, "alpha"); err == nil {
		return receipt, nil
	}
	return s.charge(ctx, "beta")
}

func (s *shop) place() { _, _ = s.order(s.t.Context(), "o-1") }

func (s *shop) resumeAfter(d time.Duration) {
	s.t.Helper()
	time.Sleep(d)
	for range 2 {
		testenv.Must(s.t, s.op.ResumeOnce(s.t.Context()))
	}
	time.Sleep(time.Second)
}

func (s *shop) console() site {
	return openInProcess(s.t, s.store, console.WithActions(ann), console.WithResults())
}

func (s *shop) record() (r admin.Record, interrupted []string) {
	s.t.Helper()
	tools := admin.New(s.store, nil)
	r, err := tools.Show(s.t.Context(), admin.KeyOf(admin.Name{Operation: "shop", Scopes: []string{"order"}, Key: "o-1"}))
	testenv.Must(s.t, err)
	interrupted, err = tools.InterruptedSteps(s.t.Context(), &r)
	testenv.Must(s.t, err)
	return r, interrupted
}

// fill submits one of the record page's forms, and returns the page that follows.
func (s *shop) fill(action string, fields ...string) page {
	s.t.Helper()
	site := s.console()
	shown := site.get(orderPage)
	if !strings.Contains(shown.body, `name="action" value="`+action+`"`) {
		s.t.Fatalf("the page has no form for %q:\n%s", action, shown.body)
	}
	form := shown.form(append(fields, "action", action, "why", "ticket 7", "checked", shown.form().Get("fence"))...)
	if !strings.HasPrefix(action, "step-") {
		form.Del("replace")
	}
	return site.post(orderForm, form)
}

// submit also confirms the form, which must need no override, and returns the confirmation.
func (s *shop) submit(action string, fields ...string) page {
	s.t.Helper()
	confirmation := s.fill(action, fields...)
	if confirmation.status != http.StatusOK {
		s.t.Fatalf("%s was refused:\n%s", action, confirmation.body)
	}
	if done := s.console().post(orderForm, confirmation.form()); done.status != http.StatusOK {
		s.t.Fatalf("%s was refused after its confirmation:\n%s", action, done.body)
	}
	return confirmation
}

var (
	receiptFields = []string{"result", `"ch_1"`}
	declineFields = []string{"error", "declined", "failure", "card declined"}
)

func (s *shop) recordStep() {
	s.t.Helper()
	if s.truth == admin.TookEffect {
		s.submit("step-succeeded", receiptFields...)
	} else {
		s.submit("step-failed", declineFields...)
	}
}

// follow does what a remedy says, and nothing else.
func (s *shop) follow(remedy admin.Remedy) {
	s.t.Helper()
	switch remedy.Action {
	case admin.AskNow, admin.RunNow:
		s.submit("retry")
	case admin.RecordStep:
		s.recordStep()
		s.submit("continue")
	case admin.Continue:
		s.submit("continue")
	case admin.NotRun:
		s.submit("not-run")
	case admin.EndCall:
		confirmation := s.submit("succeeded", receiptFields...)
		confirmation.want(s.t, map[string]bool{"finish that work yourself": true, "record only the outcome of its interrupted step": false})
		s.save(true)
	case admin.FindStep:
	default:
		s.t.Fatalf("cannot follow %+v", remedy)
	}
}

// orderStates leave an order in each state that has advice for a payment.
var orderStates = map[string]struct {
	pay   payFunc
	reach func(*shop)
	want  string // part of the page
}{
	"waiting for a search":    {withLookup, (*shop).place, "waits until a search"},
	"fallback within one run": {withFallback, (*shop).place, "idem asks the provider at"},
	"waiting for its provider": {withLookup, func(s *shop) {
		s.isAccepted = s.truth != admin.NeverArrived
		s.place()
	}, "waits "},
	"unfinished": {withLookup, func(s *shop) {
		s.searchIsDown = true
		s.place()
		s.resumeAfter(20 * time.Minute)
	}, "has not finished"},
	"unknown and asking": {withLookup, func(s *shop) {
		s.searchIsDown = true
		s.place()
		s.resumeAfter(2 * time.Hour)
	}, "still asking"},
	"unknown and asking about two steps": {besideAnotherLookup, func(s *shop) {
		s.searchIsDown = true
		s.place()
		s.resumeAfter(2 * time.Hour)
	}, "still asking"},
	"held back":             {withBreaker, holdBackAfter(20 * time.Minute), `"beta" can't begin`},
	"held back and unknown": {withBreaker, holdBackAfter(2 * time.Hour), `"beta" can't begin`},
	"held back and woken": {withBreaker, func(s *shop) {
		holdBackAfter(20 * time.Minute)(s)
		testenv.Must(s.t, s.op.Wake(s.t.Context(), "order", "o-1"))
	}, `"beta" can't begin`},
	"held back after its provider accepted": {withBreaker, func(s *shop) {
		s.isAccepted = s.truth != admin.NeverArrived
		holdBackAfter(20 * time.Minute)(s)
	}, `"beta" can't begin`},
	"held back before a run that failed sooner": {withBreaker, func(s *shop) {
		holdBackAfter(20 * time.Minute)(s)
		s.beforeRouting = failToRoute
		s.resumeAfter(2 * time.Hour)
		s.beforeRouting = nil
	}, "can't begin"},
	"held back before a retry that failed sooner": {withBreaker, func(s *shop) {
		holdBackAfter(20 * time.Minute)(s)
		s.beforeRouting = failToRoute
		s.place()
		s.beforeRouting = nil
		time.Sleep(2 * time.Hour)
	}, "can't begin"},
	"held back and made due": {withBreaker, func(s *shop) {
		holdBackAfter(20 * time.Minute)(s)
		all := admin.Selection{Operation: "shop", Function: "order"}
		testenv.Must(s.t, testenv.ErrorOf(admin.New(s.store, nil).RunPendingCalls(s.t.Context(), all, admin.Reason{Who: "ann", Why: "ticket 7"})))
		time.Sleep(2 * time.Hour)
	}, "can't begin"},
	"held back and retried days later": {withBreaker, func(s *shop) {
		holdBackAfter(20 * time.Minute)(s)
		s.resumeAfter(72 * time.Hour)
		s.place()
	}, "can't begin"},
	"held back for weeks": {withBreaker, func(s *shop) {
		holdBackAfter(2 * time.Hour)(s)
		s.resumeAfter(40 * 24 * time.Hour)
		s.place()
	}, "finish that work yourself"},
	"unknown in its first step": {withoutLookup, outlastWindow, "stopped partway"},
	"unknown in a later step":   {afterReserving, outlastWindow, "stopped partway"},
	"unknown in two steps":      {besideAnEmail, outlastWindow, "several steps"},
	"unknown outside of steps":  {withoutStep, outlastWindow, "may have run"},
	"step recorded": {withoutLookup, func(s *shop) {
		if outlastWindow(s); s.truth != admin.NeverArrived {
			s.recordStep()
		}
	}, "step"},
	"lookup recorded": {withLookup, func(s *shop) {
		if s.place(); s.truth != admin.NeverArrived {
			s.recordStep()
		}
	}, "step"},
}

func holdBackAfter(d time.Duration) func(*shop) {
	return func(s *shop) {
		s.place()
		s.prefersBeta = true
		s.resumeAfter(d)
	}
}

func outlastWindow(s *shop) {
	s.place()
	time.Sleep(2 * time.Hour)
}

var namedForms = regexp.MustCompile(`(?:use|with) “(.*?)”`)

func TestNoRecommendedActionPaysTwiceOrFailsAPaidOrder(t *testing.T) {
	t.Parallel()
	truths := map[admin.Evidence]string{admin.TookEffect: "paid", admin.WasDeclined: "declined", admin.NeverArrived: "never arrived"}
	for name, state := range orderStates {
		for truth, truthName := range truths {
			t.Run(name+"/"+truthName, func(t *testing.T) {
				t.Parallel()
				reach := func(t *testing.T) *shop {
					t.Helper()
					s := newShop(t, truth, state.pay)
					testenv.Must(t, testenv.ErrorOf(s.order(t.Context(), "sample")))
					state.reach(s)
					return s
				}

				var remedies []admin.Remedy
				synctest.Test(t, func(t *testing.T) {
					s := reach(t)
					shown := s.console().get(orderPage)
					shown.want(t, map[string]bool{state.want: true})
					for _, form := range namedForms.FindAllStringSubmatch(shown.body, -1) {
						shown.want(t, map[string]bool{">" + form[1] + "<": true})
					}
					remedies = s.remedies()
				})
				for _, remedy := range remedies {
					synctest.Test(t, func(t *testing.T) {
						s := reach(t)
						s.follow(remedy)
						s.wantSettled(remedy)
					})
				}
			})
		}
	}
}

// remedies returns what the console and the command recommend to an operator who learns the truth.
func (s *shop) remedies() (all []admin.Remedy) {
	s.t.Helper()
	r, interrupted := s.record()
	advice := []admin.Advice{r.AdviseAfterSearch(interrupted)}
	if quick := r.Advise(); !quick.Recommends(admin.FindStep) || len(interrupted) == 1 { // the command's advice is for that step
		advice = append(advice, quick)
	}
	if quick := r.Advise().Explain(admin.Commands); len(interrupted) > 1 && strings.Contains(quick, "never received the request") {
		s.t.Errorf("got %q, which would repeat all of the steps %q after evidence about one", quick, interrupted)
	}
	for _, a := range advice {
		findings := 0
		for _, remedy := range a.Remedies {
			if remedy.Needs&s.truth != 0 {
				findings++
			}
			if remedy.Needs == 0 || remedy.Needs&s.truth != 0 {
				all = append(all, remedy)
			}
		}
		if findings > 1 {
			s.t.Errorf("got %d remedies for one answer in %+v", findings, a)
		}
	}
	if len(all) == 0 {
		s.t.Errorf("got no remedy in %+v", advice)
	}
	return all
}

// wantSettled lets the provider recover, and compares its payments with the order's row and what its customer sees.
func (s *shop) wantSettled(followed admin.Remedy) {
	s.t.Helper()
	s.resumeAfter(0)
	s.searchIsDown, s.isDone = false, true
	for range 4 {
		s.resumeAfter(30 * time.Minute)
	}
	_, err := s.order(s.t.Context(), "o-1")

	got := fmt.Sprintf("%d payments, the row %q, and the error %v", s.payments, s.row, err)
	switch {
	case s.payments == 1 && s.row == "paid" && err == nil:
	case s.payments == 0 && s.row == "declined" && errors.Is(err, errCardDeclined):
	case s.payments <= 1 && s.row == "" && followed.Action == admin.FindStep && errors.Is(err, idem.ErrOutcomeUnknown):
	default:
		s.t.Errorf("after %+v, got %s", followed, got)
	}
}

func TestNoTextRecommendsRecordingTheSuccessOfAStepThatHoldsBackAnother(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t, admin.TookEffect, withBreaker)
		holdBackAfter(20 * time.Minute)(s)

		harmful := map[string]bool{"record that step first": false, "If it succeeded or was declined": false, "record the outcome of step": false}
		s.console().get(orderPage).want(t, harmful)
		s.fill("not-run").want(t, harmful)
		s.fill("step-succeeded", receiptFields...).want(t, map[string]bool{"made twice": true, "Nothing was changed": true})

		record, _, err := s.op.Inspect(t.Context(), "o-1", idem.WithScope("order"))
		testenv.Must(t, err)
		err = s.op.Resolve(t.Context(), "o-1", idem.Succeeded("ch_1"), idem.WithScope("order"), idem.AtStep("alpha"), idem.IfUnchanged(record))
		testenv.WantMessage(t, err, "may pay twice")

		// No other order succeeded, so there's no result to compare with.
		s.submit("succeeded", receiptFields...).want(t, harmful)
	})
}

func TestMistakenDeclineOfAHeldBackCallIsRepairedOnlyByEndingIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t, admin.TookEffect, withBreaker)
		testenv.Must(t, testenv.ErrorOf(s.order(t.Context(), "sample")))
		holdBackAfter(20 * time.Minute)(s)
		s.submit("step-failed", declineFields...)

		s.fill("step-succeeded", receiptFields...).want(t, map[string]bool{"twice": true, "Nothing was changed": true})
		end := admin.Remedy{Action: admin.EndCall}
		s.follow(end)
		s.wantSettled(end)
	})
}

func TestMistakenNotRunOfAHeldBackCallIsRepairedByEndingIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t, admin.TookEffect, withBreaker)
		holdBackAfter(20 * time.Minute)(s)
		s.submit("not-run")

		end := admin.Remedy{Action: admin.EndCall}
		s.follow(end)
		s.wantSettled(end)
	})
}

func TestStepThatHeldBackAnotherNeverSucceedsByAccident(t *testing.T) {
	t.Parallel()
	for name, event := range map[string]func(*shop){
		"a run that failed sooner": func(s *shop) {
			s.beforeRouting = failToRoute
			s.resumeAfter(20 * time.Minute)
			s.beforeRouting = nil
		},
		"a caller who left": func(s *shop) {
			ctx, leave := context.WithCancel(s.t.Context())
			s.beforeRouting = func() error { leave(); return ctx.Err() }
			_, _ = s.order(ctx, "o-1")
			s.beforeRouting = nil
		},
		"a corrected decline": func(s *shop) {
			s.submit("step-failed", "error", "refused", "failure", "card declined")
			time.Sleep(time.Second)
			s.submit("step-failed", declineFields...)
		},
		"a continued decline": func(s *shop) {
			s.submit("step-failed", declineFields...)
			time.Sleep(time.Second)
			s.submit("continue")
		},
	} {
		t.Run("after "+name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := newShop(t, admin.TookEffect, withBreaker)
				holdBackAfter(20 * time.Minute)(s)
				event(s)
				time.Sleep(time.Second)

				record, _, err := s.op.Inspect(t.Context(), "o-1", idem.WithScope("order"))
				testenv.Must(t, err)
				err = s.op.Correct(t.Context(), "o-1", idem.Succeeded("ch_1"), idem.WithScope("order"), idem.AtStep("alpha"), idem.IfUnchanged(record))
				if !errors.Is(err, idem.ErrConfig) {
					s.resumeAfter(20 * time.Minute)
					t.Errorf("got %v and then %d payments, want the step's success refused", err, s.payments)
				}
			})
		})
	}
}

func TestDecliningAProcessingDebitHasTheWarningOfNotRun(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t, admin.TookEffect, withLookup)
		s.isAccepted = true
		s.place()

		site := s.console()
		shown := site.get(orderPage)
		shown.want(t, map[string]bool{"Interrupted steps": false, "What happened to the step?": false, "<code>pi_7</code>": true})
		openInProcess(t, s.store).get(orderPage).want(t, map[string]bool{"pi_7": false})
		for _, action := range []string{"step-failed", "failed", "not-run"} {
			form := shown.form(append([]string{"action", action, "why", "ticket 7", "skip", "yes", "checked", shown.form().Get("fence")}, declineFields...)...)
			site.post(orderForm, form).want(t, map[string]bool{"Confirm this change": true, `request of step "alpha", and may still pay it`: true})
		}
	})
}

func TestFallbackWithinOneRunIsShownAsWaiting(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t, admin.TookEffect, withFallback)
		s.place()
		site := openInProcess(t, s.store, console.WithActions(ann))
		for range 2 {
			site.get("").want(t, map[string]bool{"1 waiting.": true, "Unfinished calls": false})
			site.get(orderPage).want(t, map[string]bool{`"alpha" waits until a search`: true, "asks the provider at 2000-01-01 00:15:00": true, "Run it now": false})
			time.Sleep(time.Minute)
			s.place()
		}
		if s.resumeAfter(13 * time.Minute); s.row != "paid" || s.payments != 1 {
			t.Errorf("got the row %q after %d payments, want the order paid once at the promised time", s.row, s.payments)
		}
		site.get(orderPage).want(t, map[string]bool{"outcome recorded after 15 minutes": true})
	})
}

func TestStepCanBeCorrectedUntilTheFunctionActsOnIt(t *testing.T) {
	t.Parallel()
	misspelled := []string{"error", "refused", "failure", "card declined"}
	for name, mistake := range map[string]func(*shop){
		"before its next run":               func(s *shop) { s.submit("step-failed", declineFields...) },
		"after a run that could not use it": func(s *shop) { s.submit("step-failed", misspelled...); s.resumeAfter(20 * time.Minute) },
	} {
		for program, pay := range map[string]payFunc{"with a lookup": withLookup, "without one": withoutLookup} {
			t.Run(name+" "+program, func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) {
					s := newShop(t, admin.TookEffect, pay)
					testenv.Must(t, testenv.ErrorOf(s.order(t.Context(), "sample")))
					s.place()
					time.Sleep(time.Second)
					mistake(s)
					time.Sleep(time.Second)

					correction := admin.Remedy{Action: admin.RecordStep}
					s.follow(correction)
					s.wantSettled(correction)
				})
			})
		}
	}
}

func TestCorrectionIsRefusedBeforeItsConfirmationOnceARunUsedTheOutcome(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t, admin.TookEffect, func(ctx context.Context, s *shop) (string, error) {
			_, _ = withoutLookup(ctx, s)
			return "", errNoResponse // as from a refund outside of steps
		})
		s.place()
		s.submit("step-failed", declineFields...)
		s.resumeAfter(20 * time.Minute)
		time.Sleep(time.Hour)
		s.fill("step-succeeded", receiptFields...).want(t, map[string]bool{"may have acted on the outcome": true, "Confirm this change": false})
	})
}

func TestAskingAboutWaitingCallsLeavesTheFailedOnes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t, admin.TookEffect, func(ctx context.Context, _ *shop) (string, error) {
			return idem.StepWithLookup(ctx, "alpha", idem.Provider{KeyPurpose: "alpha", SearchLag: time.Minute, Deduplicates: true},
				func(ctx context.Context, _ string) (string, error) {
					if run, _ := idem.FromContext(ctx); strings.HasPrefix(run.Key(), "debit") {
						return "", &idem.Waiting{ID: "pi_7"}
					}
					return "", errors.New("see https://example.com/" + strings.Repeat("x", 200))
				},
				func(ctx context.Context, _ string) (string, bool, error) {
					if id := idem.WaitingFor(ctx); id != "" {
						return "", true, &idem.Waiting{ID: id}
					}
					return "", false, nil
				})
		})
		for _, id := range []string{"debit-1", "debit-2", "debit-3", "card-1"} {
			_, _ = s.order(t.Context(), id)
		}
		s.resumeAfter(time.Minute)

		site := s.console()
		overview := site.get("")
		overview.want(t, map[string]bool{"xx…”": true})
		address := overview.linkTo(t, "function=order&status=waiting")
		shown := site.get(address)
		shown.want(t, map[string]bool{"Waiting calls: 3.": true, "status=unfinished": false, "unless a provider replies": true})
		site.get(shown.linkTo(t, "records?status=waiting")).want(t, map[string]bool{"debit-3": true, "card-1": false})
		site.post(address, shown.form("error", "any", "why", "ticket 7")).want(t, map[string]bool{"Calls now due: 3.": true})
		site.get("records?key=pi_7").want(t, map[string]bool{"a provider's ID": true})
	})
}

func TestDeadLettersAreGroupedWithoutTheirKeys(t *testing.T) {
	t.Parallel()
	store := stores.Memory(t)
	op := stores.Operation(t, "events", store, idem.AtLeastOnce)
	enqueue, err := idem.Later(op, "send", idem.KeyOf(strings.Clone), func(_ context.Context, id string) error {
		return idem.Permanent(fmt.Errorf("order %s: 503 service unavailable", id))
	})
	testenv.Must(t, err)
	for i := range 30 {
		testenv.Must(t, enqueue(t.Context(), fmt.Sprint("ev-", i)))
	}
	testenv.Must(t, op.Drain(t.Context()))

	site, address := openInProcess(t, store, console.WithResults()), "dead-letters?operation=events&function=send"
	site.get(address).want(t, map[string]bool{"30 with <bdi>“order …: 503 service unavailable”": true, "more": false})
	site.get(address+"&"+url.Values{"containing": {"ev-17"}}.Encode()).want(t, map[string]bool{"with this error: 1.": true})
}
