package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/conformance/faults"
)

var ofCrashes = map[string]scenario{"job that crashed twice": jobThatCrashedTwice}

// jobThatCrashedTwice leaves a job whose first run was interrupted after a step, as was the run
// that Resume then started. The next Resume finds the mark in its owner, and finishes it.
func jobThatCrashedTwice(ctx context.Context, p *play) (answer string) {
	if p.first {
		charged := make(chan struct{})
		crashing := newOperation(idem.Alias(p.name), faults.WithLapsedLeases(p.store), idem.AtLeastOnce)
		announce := value(idem.Later(crashing, "announce", eventID, func(ctx context.Context, _ event) error {
			value(idem.Step(ctx, "charge", p.charge))
			close(charged)
			select {}
		}, idem.WithoutFingerprint()))
		check(announce(ctx, event{p.key, 500}))
		<-charged
	}

	resuming, stop := context.WithCancel(ctx)
	defer stop()
	marked := false
	op := p.operation(idem.AtLeastOnce, shortLease, idem.WithObserver(idem.Observer{Notice: func(_ context.Context, n idem.Notice) {
		if n.Kind == idem.NoticeResumed {
			marked = strings.HasSuffix(n.Info.Owner, " (idem.AfterCrash)")
		}
	}}))
	value(idem.Later(op, "announce", eventID, func(ctx context.Context, e event) error {
		defer stop()
		p.hang()
		answer = fmt.Sprintf("%s; %s; marked: %v", sent(ctx, e), describe(idem.Step(ctx, "charge", p.charge)), marked)
		return nil
	}, idem.WithoutFingerprint()))
	check(op.Resume(resuming))
	return answer
}
