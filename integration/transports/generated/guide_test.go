package generated_test

import (
	"cmp"
	"net/http"
	"strings"
	"testing"
)

// eachSetup runs a test on every setup, under both Enlist and ExactlyOnce.
func eachSetup(t *testing.T, test func(t *testing.T, s setup, b *bank, server http.Handler)) {
	t.Helper()
	for name, s := range setups {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			eachMode(t, func(t *testing.T, b *bank) {
				t.Helper()
				test(t, s, b, s.build(t, b))
			})
		})
	}
}

func TestSuccessIsReplayedOnlyToItsCustomer(t *testing.T) {
	t.Parallel()
	eachSetup(t, func(t *testing.T, _ setup, b *bank, server http.Handler) {
		t.Helper()
		payment := request{amount: affordable}
		first, retry := payment.send(server), payment.send(server)
		if !first.succeeded() || first.replayed || !strings.Contains(first.body, "500") {
			t.Errorf("got %+v, want the new payment", first)
		}
		if retry.status != first.status || retry.body != first.body || !retry.replayed {
			t.Errorf("the retry received %+v, want a replay of %+v", retry, first)
		}
		b.want(t, 1, 1)

		forged := request{amount: affordable, token: "alice"}.send(server)
		if forged.status != http.StatusUnauthorized && forged.status != http.StatusForbidden {
			t.Errorf("a request with an invalid token received %+v, want a 401 or a 403", forged)
		}
		if other := (request{amount: affordable, token: "token of bob"}).send(server); !other.succeeded() || other.replayed {
			t.Errorf("another customer received %+v, want a new payment", other)
		}
		b.want(t, 2, 2)
		if warnings := b.log.Lines("no handler follows"); len(warnings) > 0 {
			t.Errorf("a correct setup was reported: %q", warnings)
		}
	})
}

func TestDeclineNeverBecomesASuccess(t *testing.T) {
	t.Parallel()
	eachSetup(t, func(t *testing.T, s setup, b *bank, server http.Handler) {
		t.Helper()
		payment := request{amount: excessive}
		first, retry := payment.send(server), payment.send(server)
		want := cmp.Or(s.declinesWith, http.StatusPaymentRequired)
		if first.status != want || retry.status != want || retry.body != first.body {
			t.Errorf("got %+v and then %+v, want the same %d twice", first, retry, want)
		}

		// ExactlyOnce rolls a decline back instead of storing it.
		if retry.replayed != (b.mode == enlisted) {
			t.Errorf("the retry received %+v, want a replay only under Enlist", retry)
		}
		b.want(t, map[mode]int64{enlisted: 1, exactlyOnce: 2}[b.mode], 0)
	})
}

func TestRetryRunsAgainAfterAFailedCommit(t *testing.T) {
	t.Parallel()
	eachSetup(t, func(t *testing.T, _ setup, b *bank, server http.Handler) {
		t.Helper()
		payment := request{amount: affordable}
		repair := b.failCommits(t)
		if failed := payment.send(server); failed.status < http.StatusInternalServerError {
			t.Errorf("got %+v, want a 5xx", failed)
		}
		b.want(t, 1, 0)

		repair()
		if retry := payment.send(server); !retry.succeeded() || retry.replayed {
			t.Errorf("the retry received %+v, want a new payment", retry)
		}
		b.want(t, 2, 1)
	})
}

func TestOnlyProtectedOperationsRequireAKey(t *testing.T) {
	t.Parallel()
	eachSetup(t, func(t *testing.T, s setup, b *bank, server http.Handler) {
		t.Helper()
		lacksKey := func(r response) bool {
			return r.status == http.StatusBadRequest && strings.Contains(strings.ToLower(r.body), "key_missing")
		}
		if payment := (request{amount: affordable, withoutKey: true}).send(server); !lacksKey(payment) {
			t.Errorf("a payment without a key received %+v, want key_missing", payment)
		}
		b.want(t, 0, 0)

		quote := request{path: "/quotes", withoutKey: true}.send(server)
		if s.some && !quote.succeeded() || !s.some && !lacksKey(quote) {
			t.Errorf("a quote without a key received %+v, want a success only if just some operations are protected", quote)
		}
	})
}
