// Package probe tests how an HTTP API treats repeated requests. It sees only the responses of the
// API.
package probe

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"sync"
)

// Target is the API to test, and the request to send.
type Target struct {
	Client    *http.Client
	Method    string
	URL       string
	Header    http.Header
	KeyHeader string // the header with the idempotency key
	Body      string
	OtherBody string // the body of another valid request to URL; empty: skip the test with another body
	OtherURL  string // another URL that accepts Body; empty: skip the test with another URL
	Parallel  int    // how many requests with one key are sent at the same time
}

// Verdict says whether an API conforms to the IETF draft.
type Verdict string

// The verdicts.
const (
	Yes     Verdict = "yes"
	No      Verdict = "no"
	Open    Verdict = "-" // the draft does not say what to do, or the responses do not show what happened
	Skipped Verdict = "skipped"
)

// Finding is the result of a test. Scripts read its strings from the JSON output, so don't reword them.
type Finding struct {
	Test    string
	Answer  string // what the API responded
	Draft   string // what the draft demands
	Verdict Verdict
	Unsafe  bool // a repeated request has run again
}

// Run sends the requests, and returns a finding for each test. The requests have real effects on
// the API. Run returns an error if the first request does not succeed, because the other tests
// would be meaningless then.
func Run(ctx context.Context, t Target) ([]Finding, error) {
	key := rand.Text()
	first := t.send(ctx, t.URL, key, t.Body)
	if first.err != nil {
		return nil, fmt.Errorf("no response to the first request: %w", first.err)
	}
	if !first.succeeded() {
		return nil, fmt.Errorf("the first request returned status %d with body %.200q; choose a request that succeeds", first.status, first.body)
	}
	// If requests with different keys get the same response, a replay cannot be distinguished from a
	// second run.
	variesByKey := t.send(ctx, t.URL, rand.Text(), t.Body).statusAndBody() != first.statusAndBody()
	return []Finding{
		{Test: "first request", Answer: first.summary(), Draft: "runs", Verdict: Yes},
		checkRepeat(first, t.send(ctx, t.URL, key, t.Body), variesByKey),
		t.checkParallel(ctx, variesByKey),
		t.checkChangedBody(ctx, key, first),
		t.checkWithoutKey(ctx),
		t.checkOtherRoute(ctx, key, first),
	}, nil
}

func checkRepeat(first, again response, variesByKey bool) Finding {
	f := Finding{Test: "the same again", Answer: again.summary(), Draft: "the first response"}
	switch {
	case again.err != nil:
		f.Verdict = No
	case again.statusAndBody() == first.statusAndBody() && variesByKey:
		f.Answer, f.Verdict = f.Answer+", the first response", Yes
	case again.statusAndBody() == first.statusAndBody():
		f.Answer, f.Verdict = f.Answer+", as all responses", Open
	case again.succeeded():
		f.Answer, f.Verdict, f.Unsafe = f.Answer+", another response", No, true
	default:
		f.Verdict = No
	}
	return f
}

// checkParallel sends requests with one new key at the same time.
func (t *Target) checkParallel(ctx context.Context, variesByKey bool) Finding {
	key, answers := rand.Text(), make([]response, t.Parallel)
	var all sync.WaitGroup
	for i := range answers {
		all.Go(func() { answers[i] = t.send(ctx, t.URL, key, t.Body) })
	}
	all.Wait()
	f := Finding{Test: fmt.Sprintf("%d at the same time", t.Parallel), Draft: "one runs, the others get 409 or its response", Verdict: Yes}
	results, others := map[string]bool{}, ""
	for _, a := range answers {
		if a.succeeded() {
			results[a.statusAndBody()] = true
		} else if a.status != http.StatusConflict {
			f.Verdict, others = No, ", and "+a.summary()
		}
	}
	f.Answer = fmt.Sprintf("%d different responses%s", len(results), others)
	switch {
	case len(results) > 1:
		f.Verdict, f.Unsafe = No, true
	case len(results) == 0:
		f.Verdict = No
	case !variesByKey && f.Verdict == Yes:
		f.Answer, f.Verdict = "one response, as always", Open
	default:
		f.Answer = "one response" + others
	}
	return f
}

// checkChangedBody sends a different body with the key of the first request.
func (t *Target) checkChangedBody(ctx context.Context, key string, first response) Finding {
	f := Finding{Test: "another body, the same key", Draft: "422"}
	if t.OtherBody == "" {
		f.Answer, f.Verdict = "give --other-data", Skipped
		return f
	}
	return f.withVerdict(t.send(ctx, t.URL, key, t.OtherBody), first, http.StatusUnprocessableEntity)
}

func (t *Target) checkWithoutKey(ctx context.Context) Finding {
	f := Finding{Test: "no key", Draft: "400, if a key is required"}
	return f.withVerdict(t.send(ctx, t.URL, "", t.Body), response{}, http.StatusBadRequest)
}

// withVerdict returns f with the verdict on the response a. want is the status that the draft requires.
func (f Finding) withVerdict(a, first response, want int) Finding {
	f.Answer, f.Verdict = a.summary(), No
	switch {
	case a.status == want:
		f.Verdict = Yes
	case a.err == nil && a.statusAndBody() == first.statusAndBody():
		f.Answer += ", the first response"
	case a.succeeded():
		f.Answer += ", it has run"
	}
	return f
}

// checkOtherRoute sends the first request to another route.
func (t *Target) checkOtherRoute(ctx context.Context, key string, first response) Finding {
	f := Finding{Test: "another URL, the same key", Draft: "does not say"}
	if t.OtherURL == "" {
		f.Answer, f.Verdict = "give --other-url", Skipped
		return f
	}
	f = f.withVerdict(t.send(ctx, t.OtherURL, key, t.Body), first, 0)
	f.Verdict = Open
	return f
}
