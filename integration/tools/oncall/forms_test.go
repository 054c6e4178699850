package oncall_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec/aead"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// plainAndEncrypted runs test twice on every store.
func plainAndEncrypted(t *testing.T, test func(t *testing.T, store driver.Driver, opts ...idem.OperationOption)) {
	t.Helper()
	ring, err := aead.New(aead.Key{ID: "1", Secret: []byte(strings.Repeat("7", aead.SecretSize))})
	testenv.Must(t, err)
	for name, opts := range map[string][]idem.OperationOption{"plain": nil, "encrypted": {idem.WithTransforms(ring)}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			onEveryStore(t, func(t *testing.T, store driver.Driver) {
				t.Helper()
				test(t, store, opts...)
			})
		})
	}
}

var pageAddress = regexp.MustCompile(`<body data-address="([^"]+)"`)

// back returns what the browser loads if the user comes back to this page.
func (p page) back() page { return p.get(p.all(pageAddress)[0]) }

const changedNotice = "ecord changed since you last saw it"

func TestDecisionDoesNotSurviveAChangeToItsRecord(t *testing.T) {
	t.Parallel()
	plainAndEncrypted(t, func(t *testing.T, store driver.Driver, opts ...idem.OperationOption) {
		t.Helper()
		op, site := stores.Operation(t, "payments", store, idem.AtMostOnce, opts...), openConsole(t, store)
		timeOut := func() { _ = idem.Do(t.Context(), "k", func(context.Context) error { return errTimeout }, idem.On(op)) }
		timeOut()
		form := site.find("k")
		confirmation := form.submit("action", "not-run").want(http.StatusOK, "Confirm this change")
		confirmation.submit("edit", "yes").want(http.StatusOK, `value="not-run" checked`)

		site.find("k").submit("action", "not-run").submit().want(http.StatusOK, "Recorded as not run")
		timeOut()
		for way, p := range map[string]page{
			"Cancel":                 confirmation.submit("edit", "yes"),
			"Record it":              confirmation.submit(),
			"a missing reason":       form.submit("action", "not-run", "why", ""),
			"invalid JSON":           form.submit("action", "succeeded", "result", "{"),
			"Back to the form":       form.back(),
			"Back to a confirmation": confirmation.back(),
		} {
			if !strings.Contains(p.body, changedNotice) || strings.Contains(p.body, " checked") || !strings.Contains(p.body, `autocomplete="off"`) {
				t.Errorf("%s: want a notice and an empty form, but got\n%s", way, p.body)
			}
		}
	})
}

func TestSecondOperatorWithTheSameLoginAndReasonLearnsThatNothingChanged(t *testing.T) {
	t.Parallel()
	store := stores.Memory(t)
	stalled(t, store, reservePayAndBook)
	site := openConsole(t, store)
	first, second := site.find("p7").submit("action", "not-run"), site.find("p7").submit("action", "not-run")
	first.submit().want(http.StatusOK, "The call continues")
	first.submit().want(http.StatusOK, "The call continues") // a double click
	second.submit().want(http.StatusConflict, "Nothing was changed")
}

// A carefulOperator asks the bank whenever they open a record or are told that it changed, and
// otherwise trusts what they found.
type carefulOperator struct {
	page

	foundUnpaid bool
}

func (o *carefulOperator) act(random *rand.Rand, payments int) {
	isConfirming := strings.Contains(o.body, "Confirm this change")
	mayDecide := o.foundUnpaid && strings.Contains(o.body, "What happened?")
	isNew := false
	switch move := random.IntN(6); {
	case o.body == "" || move == 0 || !isConfirming && !mayDecide:
		o.page, isNew = o.find("k"), true
	case move == 1:
		o.page = o.back()
	case isConfirming && move < 4:
		o.page = o.submit("edit", "yes")
	case isConfirming:
		o.page = o.submit()
	case move == 2:
		o.page = o.submit("action", "not-run", "why", "")
	default:
		o.page = o.submit("action", "not-run")
	}
	if isNew || strings.Contains(o.body, changedNotice) {
		o.foundUnpaid = payments == 0
	}
}

func TestTwoOperatorsAndAClientNeverRepeatAPayment(t *testing.T) {
	t.Parallel()
	paidAfterNotRun := 0
	for seed := range uint64(60) {
		synctest.Test(t, func(t *testing.T) {
			random, store, payments := rand.New(rand.NewPCG(seed, 0)), stores.Memory(t), 0
			op := stores.Operation(t, "payments", store, idem.AtMostOnce)
			retry := func(reachesBank int) {
				_ = idem.Do(t.Context(), "k", func(context.Context) error {
					payments += reachesBank
					return errTimeout
				}, idem.On(op))
			}
			retry(0)

			site := openConsole(t, store)
			operators := []*carefulOperator{{page: site}, {page: site}}
			for range 60 {
				time.Sleep(time.Second)
				if who := random.IntN(3); who < len(operators) {
					operators[who].act(random, payments)
				} else {
					retry(min(random.IntN(4), 1))
				}
			}
			if payments > 1 {
				t.Errorf("seed %d: the customer paid %d times", seed, payments)
			}
			paidAfterNotRun += payments
		})
	}
	if paidAfterNotRun == 0 {
		t.Error("no operator ever let a payment run")
	}
}

func TestPageComputesTheStepKeyAndLinksToTheNextUnknownOutcome(t *testing.T) {
	t.Parallel()
	store := stores.Memory(t)
	s := stalled(t, store, reservePayAndBook)
	var want string
	for u, err := range s.Unknown(t.Context()) {
		testenv.Must(t, err)
		want = u.StepKey("provider", "pay")
	}
	record := openConsole(t, store).find("p7").want(http.StatusOK, `name="in-step" value="pay"`)
	record.get("step-key?"+queryOf("page", record.all(pageAddress)[0], "purpose", "provider", "in-step", "pay")).want(http.StatusOK, want)

	op := stores.Operation(t, "refunds", store, idem.AtMostOnce)
	for i := range 2 {
		_ = idem.Do(t.Context(), fmt.Sprint("refund-", i), func(context.Context) error { return errTimeout }, idem.On(op))
	}
	for _, next := range []string{"refund-0", "refund-1", "Records"} {
		record = record.submit("action", "not-run").submit().follow("Next unknown outcome").want(http.StatusOK, "<h1><bdi>"+next)
	}
}
