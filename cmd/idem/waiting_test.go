package main

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/suites/payouts"
)

func TestCommandShowsAWaitAndAsksNow(t *testing.T) {
	t.Parallel()
	address := newFile(t)
	service := payouts.Start(t, open(t, address), 10*time.Hour, payouts.Bank{LosesReplies: true})
	service.Pay(3)

	list := parse[struct {
		Records             []recordJSON
		Waiting, Unfinished []pendingJSON
	}](t, command(t, "list", "--status", "waiting", "--json", "--store", address))
	if len(list.Records) != 3 || len(list.Unfinished) > 0 || len(list.Waiting) != 1 || list.Waiting[0].Calls != 3 {
		t.Fatalf("got %+v, want only three waiting calls", list)
	}
	w := list.Records[0].Wait
	if w == nil || w.For != "search" || w.Step != "pay" || w.NextAsk.Sub(w.Since).Round(time.Hour) != 15*time.Hour || !w.NextAsk.Equal(list.Waiting[0].NextAsk) {
		t.Errorf("got %+v, want the step pay to wait 15 hours for a search", w)
	}
	listed, shown := command(t, "list", "--store", address), command(t, "show", "po-3", "--store", address)
	text := listed.stdout + listed.stderr + shown.stdout
	for _, want := range []string{"asks 14 hours from now", `Waiting for a provider in "send"`, "to ask now, use idem retry", service.Seen().Reference} {
		if !strings.Contains(strings.ReplaceAll(text, "15 hours", "14 hours"), want) {
			t.Errorf("got %s, want %q", text, want)
		}
	}

	wantChange(t, address, exitDone, "A search can't be trusted before", "retry", "po-1")
	wantChange(t, address, exitDone, "For 2 of these calls", "retry", "--operation", "payouts", "--function", "send")
	if service.ResumeAfter(0); len(service.Seen().Saved) != 3 || service.Seen().Requests != 3 {
		t.Errorf("got %+v, want three requests and saved payouts", service.Seen())
	}
}

func TestCommandPrintsNoKeyThatAStepDidNotSendUnlessAsked(t *testing.T) {
	t.Parallel()
	address := newFile(t)
	service := payouts.Start(t, open(t, address), time.Hour, payouts.Bank{LosesReplies: true})
	service.Pay(1)

	for _, args := range [][]string{{"show", "po-1"}, {"list"}} {
		args = append(args, "--store", address, "--step", "pay", "--purpose")
		if r := command(t, append(args, "provider")...); !strings.Contains(r.stdout, service.Seen().Reference) {
			t.Errorf("got %+v, want the reference", r)
		}
		if r := command(t, append(args, "payout")...); r.status != exitFailed || r.stdout != "" || !strings.Contains(r.stderr, "KeyPurpose") {
			t.Errorf("got %+v, want a refusal", r)
		}
		if r := command(t, append(args, "payout", "--no-check")...); r.status != exitDone {
			t.Errorf("got %+v, want a key", r)
		}
	}
}

func TestHeldBackCallIsEndedAsItsStatusSaysWithoutAnOverride(t *testing.T) {
	t.Parallel()
	address := newFile(t)
	service := payouts.Start(t, open(t, address), time.Hour, payouts.Bank{IsSlow: true})
	service.Pay(1)
	service.Set(payouts.Bank{Step: "pay backup"})
	testenv.Must(t, service.Op.Wake(t.Context(), "send", "po-1"))
	service.ResumeAfter(10 * time.Millisecond)

	shown := command(t, "show", "po-1", "--store", address).stdout
	for _, want := range []string{"with idem resolve, without --step; that skips the rest", "finish that work yourself", " as tr_1"} {
		if !strings.Contains(shown, want) {
			t.Errorf("got %s, want %q", shown, want)
		}
	}
	fence := parse[recordJSON](t, command(t, "show", "po-1", "--json", "--store", address)).Fence
	resolve := []string{"resolve", "po-1", "--fence", strconv.FormatInt(fence, 10)}
	wantChange(t, address, exitFailed, "to end it, leave out --step", append(resolve, "--step", "pay", "--succeeded", `"tr_1"`)...)
	wantChange(t, address, exitDone, "finish that work yourself", append(resolve, "--succeeded", `"tr_1"`)...)
	if service.ResumeAfter(0); service.Seen().Requests != 1 {
		t.Errorf("got %+v, want one request", service.Seen())
	}
}
