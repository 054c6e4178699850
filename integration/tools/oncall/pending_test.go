package oncall_test

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/driverkit/traits"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

var (
	errUnavailable  = errors.New("503 Service Unavailable")
	errUnauthorized = errors.New("401 Unauthorized")
)

// checkout makes payments in two steps, as examples/charge does. Its lease is long, so that no
// backoff ends during a test.
type checkout struct {
	t   *testing.T
	op  *idem.Operation
	pay func(context.Context, string) (bool, error)

	mu      sync.Mutex
	outage  map[string]error // by the key's first word
	charges int
}

func newCheckout(t *testing.T, store driver.Driver) *checkout {
	t.Helper()
	c := &checkout{t: t, outage: map[string]error{"down": errUnavailable, "locked": errUnauthorized}}
	c.op = stores.Operation(t, "payments", store, idem.AtLeastOnce,
		idem.WithRetention(idem.RetainForever), idem.WithRerunWindow(23*time.Hour), idem.WithLeaseTTL(time.Hour))
	var err error
	c.pay, err = idem.Wrap(c.op, "charge", idem.KeyOf(strings.Clone), func(ctx context.Context, key string) (bool, error) {
		if _, err := idem.Step(ctx, "charge", func(context.Context) (bool, error) { return true, c.charge(key) }); err != nil {
			return false, err
		}
		return idem.Step(ctx, "save", func(context.Context) (bool, error) { return true, nil })
	}, idem.UntilDone())
	testenv.Must(t, err)
	return c
}

func (c *checkout) charge(key string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	err := c.outage[strings.Fields(key)[0]]
	if err == nil {
		c.charges++
	}
	return err
}

func (c *checkout) payAll(word string, n int) {
	for i := range n {
		_, _ = c.pay(c.t.Context(), word+" "+strconv.Itoa(i))
	}
}

// wantResumed runs the calls that are due, and counts their charges.
func (c *checkout) wantResumed(charges int) {
	c.t.Helper()
	time.Sleep(2*c.op.Driver().Capabilities().ClockPrecision + time.Millisecond)
	c.charges = 0
	testenv.Must(c.t, c.op.ResumeOnce(c.t.Context()))
	if c.charges != charges {
		c.t.Fatalf("Resume made %d charges, want %d", c.charges, charges)
	}
}

func TestPendingPaymentsAreCountedExplainedAndRunInAStoreFullOfPayments(t *testing.T) {
	t.Parallel()
	onEveryStore(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		c := newCheckout(t, store)
		c.payAll("a paid", 22)
		c.payAll("down", 3)
		c.payAll("locked", 2)
		newMailer(t, store).enqueue(errTimeout, "waiting")

		site, abilities := openConsole(t, tinyPages{store}), traits.Of(store)
		overview := site.get("").want(http.StatusOK, "there may be more")
		if abilities.FiltersUnfinished || abilities.FiltersLists {
			overview.want(http.StatusOK, ">5 unfinished<", ">1 waiting<", "5 with <bdi>“(no error is stored", "The first rerun window ends")
		} else {
			overview.want(http.StatusOK, "The whole store wasn't searched for unfinished calls.", "wasn't searched for waiting jobs.")
			overview = overview.follow("List all unfinished calls").wantRecords(5)
		}
		if strings.Contains(overview.body, "There are none") && !abilities.FiltersLists {
			t.Errorf("the page gives an all-clear after a partial search:\n%s", overview.body)
		}

		const address = "unfinished?operation=payments&function=charge"
		overview.want(http.StatusOK, address)
		site.get(address).submit("error", "any").want(http.StatusOK, "Calls now due: 5.", "5 already due with")
		c.wantResumed(0)
		site.get("?all=yes").want(http.StatusOK, ">22 succeeded<", "3 with <bdi>“503 Service Unavailable”", "2 with <bdi>“401 Unauthorized”")

		clear(c.outage)
		c.wantResumed(0) // they're backing off
		site.get(address+"&containing=unavailable").want(http.StatusOK, "with this error: 3.").submit("error", "any")
		c.wantResumed(3)

		record := site.find("locked 0").want(http.StatusOK, "Next run", "Rerun window ends", "401 Unauthorized")
		record.submit("action", "retry").want(http.StatusOK, "runs this call now").submit().want(http.StatusOK, "The call is now due")
		c.wantResumed(1)
	})
}

func TestStepsAndTheirLinksDoNotFillAList(t *testing.T) {
	t.Parallel()
	onEveryStore(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		const payments = 12
		newCheckout(t, store).payAll("paid", payments)
		page, err := admin.New(store, nil).List(t.Context(), admin.ListParams{Status: admin.Succeeded})
		if err != nil || page.Scanned != payments || page.Found != payments {
			t.Errorf("read %d records, found %d, and got %v, want %d", page.Scanned, page.Found, err, payments)
		}
		if !traits.Of(store).FiltersUnfinished {
			return
		}

		// Without the filter, the payments' other rows would take twice or four times as many pages.
		lister, _ := driver.As[driver.Lister](store)
		pages := 0
		for p := (driver.ListParams{SkipSteps: true, Limit: 2}); pages == 0 || p.After != ""; pages++ {
			res, err := lister.List(t.Context(), p)
			testenv.Must(t, err)
			if pages == 0 && len(res.Records) == 0 {
				t.Error("the first page is empty")
			}
			p.After = res.Next
		}
		if want := payments/2 + 2; pages > want {
			t.Errorf("got %d pages, want at most %d", pages, want)
		}
	})
}

func TestUUIDIsFoundInEitherCase(t *testing.T) {
	t.Parallel()
	onEveryStore(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		const upper, lower = "6F9619FF-8B86-D011-B42D-00C04FC964FF", "c9bf9e57-1685-4c89-bafb-ff5af830be8a"
		op := stores.Operation(t, "payments", store, idem.AtLeastOnce)
		for _, key := range []string{upper, idem.JoinKey("ann", lower)} {
			testenv.Must(t, idem.Do(t.Context(), key, func(context.Context) error { return nil }, idem.On(op)))
		}
		site := openConsole(t, store)
		site.find(strings.ToLower(upper)).want(http.StatusOK, upper)
		site.find(strings.ToUpper(lower)).want(http.StatusOK, lower)
	})
}

func TestDueCallsHaveTheTimeThatShowsWhetherTheyAreOverdue(t *testing.T) {
	t.Parallel()
	onEveryStore(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		newCheckout(t, store).payAll("down", 2)
		openConsole(t, store).get("unfinished?operation=payments&function=charge").submit("error", "any").want(http.StatusOK, "Calls now due: 2.")
		time.Sleep(2*store.Capabilities().ClockPrecision + time.Millisecond)

		found, err := admin.New(store, nil).PreviewPendingCalls(t.Context(), admin.Selection{Operation: "payments", Function: "charge"})
		if err != nil || found.Calls != 2 || found.Oldest.NextRun.IsZero() {
			t.Errorf("got %+v and %v, want 2 calls, the oldest with a due time", found, err)
		}
	})
}
