package tests_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/internal/testenv/suites/payouts"
)

var (
	onCall      = admin.Reason{Who: "ann", Why: "ticket 7"}
	shortWindow = idem.WithRerunWindow(30 * time.Second)
)

func showPayout(t *testing.T, s *admin.Store) admin.Record {
	t.Helper()
	return showKey(t, s, admin.KeyOf(admin.Name{Operation: "payouts", Scopes: []string{"send"}, Key: "po-1"}))
}

var allPayouts = admin.Selection{Operation: "payouts", Function: "send"}

func pendingPayouts(t *testing.T, s *admin.Store) *admin.Preview {
	t.Helper()
	preview, err := s.PreviewPendingCalls(t.Context(), allPayouts)
	testenv.Must(t, err)
	return preview
}

func TestWaitingCallIsNeitherUnfinishedNorAJob(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d, s := memory(t)
		service, began := payouts.Start(t, d, time.Minute, payouts.Bank{IsSlow: true, SearchIsDown: true}), time.Now()
		service.Pay(3)
		service.ResumeAfter(time.Hour)
		if r := showPayout(t, s); r.Status != admin.Unfinished || r.Wait != nil {
			t.Errorf("after a failed search, got %s and %+v, want an unfinished call", r.Status, r.Wait)
		}
		service.Set(payouts.Bank{IsSlow: true})
		service.ResumeAfter(time.Hour)

		r := showPayout(t, s)
		if w := r.Wait; r.Status != admin.Waiting || r.Unsent() || w == nil || !w.IsAccepted || w.Step != "pay" || !w.Since.Equal(began) {
			t.Fatalf("got %s and %+v, want a call whose step pay has waited for its provider from the start", r.Status, w)
		}
		o, err := s.Overview(t.Context(), admin.ScanAll)
		testenv.Must(t, err)
		if len(o.Pending) > 0 || o.Backlog.Calls > 0 || len(o.Waits) != 1 || o.Waits[0].Calls != 3 || !o.Waits[0].NextAsk.Equal(r.Wait.NextAsk) {
			t.Fatalf("got %+v, want only three waiting calls", o)
		}
		if groups, _ := pendingPayouts(t, s).ByError(2); len(groups) != 1 || groups[0].Oldest.Error != "" {
			t.Errorf("got %+v, want one group without the outage's error", groups)
		}

		time.Sleep(time.Until(r.NextRun))
		if o.Waits[0].AskIsOverdue() || r.CallIsOverdue() {
			t.Error("the call is overdue before its time")
		}
		if time.Sleep(2 * time.Minute); !o.Waits[0].AskIsOverdue() || !r.CallIsOverdue() {
			t.Error("nothing is asking, but the call isn't overdue")
		}
	})
}

func TestJobAroundAWaitingCallIsAWaitAndNoBacklog(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d, s := memory(t)
		service := payouts.Start(t, d, time.Minute, payouts.Bank{IsSlow: true})
		service.PayInJob()
		job := admin.KeyOf(admin.Name{Operation: "payouts", Scopes: []string{"settle", "idem.Later"}, Key: "po-1"})
		for range 3 {
			service.ResumeAfter(time.Hour)
		}

		o, err := s.Overview(t.Context(), admin.ScanAll)
		testenv.Must(t, err)
		r := showKey(t, s, job)
		if o.Backlog.Calls > 0 || len(o.Functions) > 0 || len(o.Waits) != 2 || r.Wait == nil || r.Call.NextTry.Sub(r.Wait.NextAsk).Abs() > time.Second {
			t.Fatalf("got %+v and the job's wait %+v, want two waits and no backlog", o, r.Wait)
		}
		testenv.Must(t, s.Retry(t.Context(), r, onCall))
		service.ResumeAfter(0)
		if again := showKey(t, s, job); again.Attempt != r.Attempt+1 || again.Wait == nil {
			t.Errorf("got attempt %d and %+v, want one more run, and another wait", again.Attempt, again.Wait)
		}
	})
}

func TestOutageIsOneGroupWithTheProvidersError(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d, s := memory(t)
		service := payouts.Start(t, d, 10*time.Minute, payouts.Bank{IsDown: true, SearchIsDown: true})
		service.Pay(12)
		for _, want := range []string{
			"POST /transfers/… for …: 503 Service Unavailable",
			`cannot tell whether step "pay" took effect, because its lookup failed: GET /transfers/…: search is down`,
		} {
			service.ResumeAfter(10 * time.Minute)
			if groups, _ := pendingPayouts(t, s).ByError(12); len(groups) != 1 || groups[0].Calls != 12 || groups[0].Oldest.Error != want {
				t.Errorf("got %d groups, the first with %q, want one with %q", len(groups), groups[0].Oldest.Error, want)
			}
			found, err := s.PreviewPendingCalls(t.Context(), admin.Selection{Operation: "payouts", Function: "send", Containing: "po-7"})
			if err != nil || found.Calls != 1 {
				t.Errorf("a search of the whole messages found %+v and %v, want 1 call", found, err)
			}
		}
	})
}

func TestAskingTooEarlyWarnsSendsNothingAndDelaysNothing(t *testing.T) {
	t.Parallel()
	for name, window := range map[string]time.Duration{"pending": time.Hour, "unknown": 30 * time.Second} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				d, s := memory(t)
				service := payouts.Start(t, d, 10*time.Minute, payouts.Bank{IsDown: true}, idem.WithRerunWindow(window))
				service.Pay(1)
				due := showPayout(t, s).NextRun
				for asks := 1; asks <= 2; asks++ {
					service.ResumeAfter(time.Minute)
					r := showPayout(t, s)
					if !r.AsksIfRunNow() || !strings.Contains(r.RetryWarning(), "can't be trusted") || pendingPayouts(t, s).EarlySearchWarning() == "" {
						t.Fatalf("got %+v, want an offer to ask, with a warning", r)
					}
					testenv.Must(t, s.Retry(t.Context(), r, onCall))
					service.ResumeAfter(0)
					if seen, next := service.Seen(), showPayout(t, s).NextRun; seen.Searches != asks || seen.Requests != 1 || next.Sub(due).Abs() > time.Second {
						t.Fatalf("got %+v and a next run at %v, want %d searches, one request, and %v", seen, next, asks, due)
					}
				}
			})
		})
	}
}

func TestOneRequestSettlesTheUnknownOutcomesThatAreAsking(t *testing.T) {
	t.Parallel()
	for name, hasRunSince := range map[string]bool{"with a hold": true, "when the window just ended": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				d, s := memory(t)
				service := payouts.Start(t, d, time.Second, payouts.Bank{LosesReplies: true, SearchIsDown: true}, shortWindow)
				service.Pay(150)
				if time.Sleep(time.Hour); hasRunSince {
					service.ResumeAfter(0)
				}
				hold, err := idem.New("payouts", d, idem.AtMostOnce)
				testenv.Must(t, err)
				run(t, hold, "by hand", errors.New("no response"), idem.WithScope("send"))

				o, err := s.Overview(t.Context(), admin.ScanAll)
				testenv.Must(t, err)
				if o.Unknown != 151 || len(o.Asking) != 1 || o.Asking[0].Calls != 150 {
					t.Fatalf("got %d unknown outcomes and %+v, want 150 of 151 to be asking", o.Unknown, o.Asking)
				}
				service.Set(payouts.Bank{})
				if n, err := s.RunPendingCalls(t.Context(), allPayouts, onCall); n != 150 || err != nil {
					t.Fatalf("got %d and %v, want 150 due calls", n, err)
				}
				if due := pendingPayouts(t, s).Due; due != 150 {
					t.Errorf("got %d calls that are shown as due, want 150", due)
				}
				if service.ResumeAfter(0); len(service.Seen().Saved) != 150 || service.Seen().Requests != 150 {
					t.Errorf("got %d saved payouts and %d requests, want 150", len(service.Seen().Saved), service.Seen().Requests)
				}
			})
		})
	}
}

func TestProvidersErrorOutlastsARunThatWasTooSoonToSearch(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d, s := memory(t)
		service := payouts.Start(t, d, time.Second, payouts.Bank{LosesReplies: true, SearchIsDown: true})
		service.Pay(1)
		for range 2 {
			service.ResumeAfter(time.Until(showPayout(t, s).NextRun))
		}
		if seen, got := service.Seen(), pendingPayouts(t, s).Oldest.Error; seen.Runs != 3 || seen.Searches != 1 || !strings.Contains(got, "search is down") {
			t.Errorf("got %+v and %q, want a third run without a search, and the second one's error", seen, got)
		}
	})
}

func TestAskingNowIncludesACallThatIsRunning(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d, s := memory(t)
		service := payouts.Start(t, d, time.Second, payouts.Bank{LosesReplies: true, SearchIsDown: true}, shortWindow)
		service.Pay(1)
		service.ResumeAfter(time.Hour)
		service.Set(payouts.Bank{SearchIsDown: true, DuringSearch: func() {
			service.Set(payouts.Bank{})
			if n, err := s.RunPendingCalls(t.Context(), allPayouts, onCall); n != 1 || err != nil {
				t.Errorf("got %d and %v, want the running call", n, err)
			}
		}})
		service.ResumeAfter(time.Hour)
		if service.ResumeAfter(0); len(service.Seen().Saved) != 1 {
			t.Errorf("got %+v, want another search at once", service.Seen())
		}
	})
}

func TestAskingNowKeepsAFindingThatFollowedTheList(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d, s := memory(t)
		service := payouts.Start(t, d, time.Second, payouts.Bank{IsDown: true, SearchIsDown: true}, shortWindow)
		service.Pay(1)
		service.ResumeAfter(time.Hour)
		listed := allPayouts
		listed.Until = pendingPayouts(t, s).Newest
		testenv.Must(t, s.Resolve(t.Context(), showPayout(t, s), admin.FoundNotRun(), onCall))
		if n, err := s.RunPendingCalls(t.Context(), listed, onCall); n != 0 || err != nil {
			t.Errorf("got %d and %v, want the call to be left alone", n, err)
		}
	})
}

func TestPurposeIsRefusedIfTheStepSentAnotherKey(t *testing.T) {
	t.Parallel()
	d, s := memory(t)
	service := payouts.Start(t, d, time.Minute, payouts.Bank{LosesReplies: true})
	service.Pay(1)
	r := showPayout(t, s)
	if len(r.OpenLookups) != 1 || r.OpenLookups[0].Key != service.Seen().Reference {
		t.Errorf("got %+v, want the key %s", r.OpenLookups, service.Seen().Reference)
	}
	for _, steps := range [][]string{{"pay"}, nil} {
		for _, purpose := range []string{"provider", "payout", "pay"} {
			_, err := s.CheckPurposeWasSent(t.Context(), []admin.Record{r}, purpose, steps)
			if wasSent := purpose == "provider" && steps != nil; wasSent && err != nil || !wasSent && !errors.Is(err, admin.ErrWrongPurpose) {
				t.Errorf("the purpose %q in the steps %q: got %v", purpose, steps, err)
			}
		}
	}
}

// holdBack returns a service that switched to a backup while the step "pay" was in doubt.
func holdBack(t *testing.T, backup payouts.Bank) (*payouts.Service, *admin.Store) {
	t.Helper()
	d, s := memory(t)
	service := payouts.Start(t, d, time.Minute, payouts.Bank{IsDown: true})
	service.Pay(1)
	backup.Step = "pay backup"
	service.Set(backup)
	service.ResumeAfter(time.Hour)
	time.Sleep(time.Second)

	r := showPayout(t, s)
	for _, want := range []string{`"pay"`, `"pay backup"`, "idem.Independent"} {
		if r.HeldBack == nil || !strings.Contains(r.Advise().Meaning, want) {
			t.Fatalf("got %q and the error %+v, want %s", r.Advise().Meaning, r.LastError, want)
		}
	}
	return service, s
}

func TestHeldBackCallFinishesAfterOneNotRun(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		service, s := holdBack(t, payouts.Bank{IsSlow: true})
		testenv.Must(t, s.Resolve(t.Context(), showPayout(t, s), admin.FoundNotRun(), onCall))
		if service.ResumeAfter(0); service.Seen().Requests != 2 {
			t.Fatalf("got %+v, want the backup's request at once", service.Seen())
		}
		service.Set(payouts.Bank{Step: "pay backup"})
		if service.ResumeAfter(time.Hour); showPayout(t, s).Status != admin.Succeeded || service.Seen().Requests != 2 {
			t.Errorf("got %s and %+v, want a later run to succeed", showPayout(t, s).Status, service.Seen())
		}
	})
}

func TestOpenStepsSuccessNeedsAnOverrideBecauseTheHeldStepThenPays(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		service, s := holdBack(t, payouts.Bank{})
		r := showPayout(t, s)
		found, err := admin.FoundStepSuccess("pay", []byte(`"tr_0"`))
		testenv.Must(t, err)
		if _, err := s.ReviewStep(t.Context(), &r, found); !errors.Is(err, admin.ErrDoubtful) || !strings.Contains(err.Error(), "made twice") {
			t.Errorf("got %v, want a refusal", err)
		}
		found.Unchecked = true
		review, err := s.ReviewStep(t.Context(), &r, found)
		if err != nil || !strings.Contains(review.AllWarnings(), "made twice") {
			t.Fatalf("got %q and %v, want a warning", review.AllWarnings(), err)
		}

		testenv.Must(t, s.ResolveStep(t.Context(), r, review.Finding, onCall))
		testenv.Must(t, s.Resolve(t.Context(), showPayout(t, s), admin.FoundSettled(), onCall))
		if service.ResumeAfter(0); !slices.Equal(service.Seen().Saved, []string{"tr_1"}) {
			t.Errorf("got %+v, want the call to continue at once", service.Seen())
		}
	})
}

func TestCallIsShownAsHeldBackIfItsBackupIsANestedCall(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d, s := memory(t)
		op, provider := stores.Operation(t, "payouts", d, idem.AtLeastOnce), idem.Provider{KeyPurpose: "provider", SearchLag: time.Minute}
		pay := func(ctx context.Context, step string, failure error) (bool, error) {
			return idem.StepWithLookup(ctx, step, provider,
				func(context.Context, string) (bool, error) { return true, failure },
				func(context.Context, string) (bool, bool, error) { return false, false, nil })
		}
		backup, err := idem.Wrap(op, "backup", idem.KeyOf(strings.Clone), func(ctx context.Context, _ string) (bool, error) {
			return pay(ctx, "pay backup", nil)
		}, idem.UntilDone())
		testenv.Must(t, err)
		send, err := idem.Wrap(op, "send", idem.KeyOf(strings.Clone), func(ctx context.Context, id string) (bool, error) {
			if run, _ := idem.FromContext(ctx); run.Number() > 1 {
				return backup(ctx, id)
			}
			return pay(ctx, "pay", errors.New("no response"))
		}, idem.UntilDone())
		testenv.Must(t, err)
		resume := func() {
			time.Sleep(time.Hour)
			testenv.Must(t, op.ResumeOnce(t.Context()))
		}
		_, _ = send(t.Context(), "po-1")
		resume()

		r := showPayout(t, s)
		if r.HeldBack == nil || *r.HeldBack != (admin.HeldBack{Step: "pay backup", OpenStep: "pay"}) {
			t.Fatalf("got %+v and the error %+v, want both steps", r.HeldBack, r.LastError.Outcome)
		}
		testenv.Must(t, s.Resolve(t.Context(), r, admin.FoundNotRun(), onCall))
		resume()
		if resume(); showPayout(t, s).Status != admin.Succeeded {
			t.Errorf("got %s, want the backup to pay", showPayout(t, s).Status)
		}
	})
}

func TestCallIsNotShownAsHeldBackAfterARollback(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		service, s := holdBack(t, payouts.Bank{})
		service.Set(payouts.Bank{IsSlow: true})
		if service.ResumeAfter(time.Hour); showPayout(t, s).HeldBack != nil {
			t.Error("the call is still shown as held back")
		}
	})
}

func TestHeldBackCallIsRecognizedWithoutItsError(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d, s := memory(t)
		service := payouts.Start(t, d, time.Minute, payouts.Bank{IsDown: true}, idem.WithoutErrorText())
		service.Pay(1)
		service.Set(payouts.Bank{Step: "pay backup"})
		service.ResumeAfter(time.Hour)

		r := showPayout(t, s)
		found, err := admin.FoundStepSuccess("pay", []byte(`"tr_0"`))
		testenv.Must(t, err)
		if _, err := s.ReviewStep(t.Context(), &r, found); !errors.Is(err, admin.ErrDoubtful) {
			t.Errorf("got %v, want a refusal, because the held step would pay again", err)
		}
	})
}

func TestCallThatWasGivenUpAfterARetryCannotBeRetriedAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d, s := memory(t)
		op := stores.Operation(t, "payments", d, idem.AtLeastOnce)
		export, err := idem.Wrap(op, "export", idem.KeyOf(strings.Clone), func(ctx context.Context, _ string) (int, error) {
			_, _ = idem.Step(ctx, "prepare", func(context.Context) (int, error) { return 1, nil })
			return 0, context.DeadlineExceeded
		}, idem.Resumable(), idem.WithoutFingerprint())
		testenv.Must(t, err)
		_, _ = export(t.Context(), "report-7")
		time.Sleep(25 * time.Hour)

		key := keyIn("payments", "report-7", "export")
		testenv.Must(t, s.Retry(t.Context(), showKey(t, s, key), why))
		testenv.Must(t, op.ResumeOnce(t.Context()))
		r := showKey(t, s, key)
		if err := s.Retry(t.Context(), r, why); r.Status != admin.Unknown || !errors.Is(err, admin.ErrNotUnsent) {
			t.Errorf("got the status %q, and the retry returned %v; want an unknown outcome, and ErrNotUnsent", r.Status, err)
		}
	})
}
