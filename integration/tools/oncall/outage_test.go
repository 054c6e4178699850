package oncall_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/driverkit/traits"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func queryOf(namesAndValues ...string) string {
	query := url.Values{}
	for pair := range slices.Chunk(namesAndValues, 2) {
		query.Set(pair[0], pair[1])
	}
	return query.Encode()
}

// follow opens the first link with this text.
func (p page) follow(text string) page {
	p.t.Helper()
	links := p.all(regexp.MustCompile(`href="([^"]+)">` + regexp.QuoteMeta(text) + `<`))
	if len(links) == 0 {
		p.t.Fatalf("there's no link %q in\n%s", text, p.body)
	}
	return p.get(links[0])
}

func (p page) wantRecords(n int) page {
	p.t.Helper()
	if got := p.all(recordLink); len(got) != n {
		p.t.Fatalf("got the records %q, want %d", got, n)
	}
	return p
}

var (
	errNoTopic = idem.Permanent(errors.New("no such topic"))
	errRefused = idem.Permanent(errors.New("card refused"))
)

// mailer has jobs that end as the test says.
type mailer struct {
	t    *testing.T
	op   *idem.Operation
	send func(context.Context, string) error

	mu   sync.Mutex
	err  error
	runs []string
}

func newMailer(t *testing.T, store driver.Driver, opts ...idem.OperationOption) *mailer {
	t.Helper()
	opts = append([]idem.OperationOption{idem.WithRetention(7 * 24 * time.Hour), idem.WithLeaseTTL(time.Hour)}, opts...)
	m := &mailer{t: t, op: stores.Operation(t, "mail", store, idem.AtLeastOnce, opts...)}
	var err error
	m.send, err = idem.Later(m.op, "send", idem.KeyOf(strings.Clone), func(_ context.Context, key string) error {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.runs = append(m.runs, key)
		return m.err
	})
	testenv.Must(t, err)
	return m
}

func (m *mailer) enqueue(err error, keys ...string) {
	m.t.Helper()
	m.err = err
	for _, key := range keys {
		testenv.Must(m.t, errors.Join(m.send(m.t.Context(), key), m.op.Drain(m.t.Context())))
	}
}

func (m *mailer) awaitTick() {
	time.Sleep(2*m.op.Driver().Capabilities().ClockPrecision + time.Millisecond)
}

// wantResumed runs the jobs that are due, which end with err.
func (m *mailer) wantResumed(err error, want ...string) {
	m.t.Helper()
	m.awaitTick()
	m.err, m.runs = err, nil
	testenv.Must(m.t, m.op.ResumeOnce(m.t.Context()))
	if slices.Sort(m.runs); !slices.Equal(m.runs, want) {
		m.t.Fatalf("Resume ran %q, want %q", m.runs, want)
	}
}

// tinyPages makes a store with a few dozen records too large for the overview.
type tinyPages struct{ driver.Driver }

func (s tinyPages) Unwrap() driver.Driver { return s.Driver }

func (s tinyPages) List(ctx context.Context, p driver.ListParams) (driver.ListResult, error) {
	lister, _ := driver.As[driver.Lister](s.Driver)
	if p.State == 0 && !p.FailedJobs {
		p.Limit = 1
	}
	return lister.List(ctx, p)
}

func TestOverviewCountsTheWholeStoreOrLinksToIt(t *testing.T) {
	t.Parallel()
	plainAndEncrypted(t, func(t *testing.T, store driver.Driver, opts ...idem.OperationOption) {
		t.Helper()
		for name, err := range map[idem.Alias]error{"a": nil, "b": nil, "payments": errTimeout} {
			op := stores.Operation(t, name, store, idem.AtMostOnce, opts...)
			for i := range 11 {
				_ = idem.Do(t.Context(), strconv.Itoa(i), func(context.Context) error { return err }, idem.On(op), idem.WithScope("x"))
			}
		}
		m := newMailer(t, store, opts...)
		m.enqueue(nil, "sent")
		m.enqueue(errTimeout, "waiting")
		m.enqueue(errNoTopic, "dead", strings.Repeat("long", 100))

		overview, abilities := openConsole(t, tinyPages{store}).get(""), traits.Of(store)
		if abilities.FiltersLists || abilities.IndexesUnknown {
			overview.want(http.StatusOK, "Unknown outcomes: 11.", ">11 unknown<")
		} else {
			overview.want(http.StatusOK, "so far, but the whole store wasn't searched")
		}
		unknown := overview.follow("List all unknown outcomes").wantRecords(11).want(http.StatusOK, "idem list --status unknown", "#settle-many-keys")
		if strings.Contains(unknown.body, `method="post"`) {
			t.Error("the list offers a change to many unknown outcomes")
		}

		link := "List all dead letters"
		if abilities.FiltersFailedJobs {
			link = "Dead letters"
			overview.want(http.StatusOK, "Dead letters</a>: 2.", "The oldest expires in 6 days")
		}
		overview.follow(link).wantRecords(2).want(http.StatusOK, `type="hidden" name="dead-letters"`) // so Show keeps it
	})
}

func TestSearchListsEveryMatch(t *testing.T) {
	t.Parallel()
	plainAndEncrypted(t, func(t *testing.T, store driver.Driver, opts ...idem.OperationOption) {
		t.Helper()
		op, long := stores.Operation(t, "payments", store, idem.AtLeastOnce, opts...), strings.Repeat("k", 250)
		keys := []string{
			idem.JoinKey("ann", "order-9"), idem.JoinKey("bob", "order-9"), "order-9", "order-90", idem.JoinKey("cy", long), idem.JoinKey("cy", long+"x"),
		}
		for _, key := range keys {
			testenv.Must(t, idem.Do(t.Context(), key, func(context.Context) error { return nil }, idem.On(op)))
		}
		site := openConsole(t, store)
		for typed, want := range map[string]int{"order-9": 3, "ann": 1, long: 1, "cy": 2, ` "` + keys[4] + `"`: 1} {
			if list := site.get("records?" + queryOf("key", typed)).wantRecords(want); strings.Contains(list.body, "No matching") {
				t.Errorf("the search for %q found records, but says that it didn't", typed)
			}
		}

		var listed []string
		for p := (admin.ListParams{Key: "order-9", SimilarKeys: true, Scan: admin.ScanAll, Limit: 2}); len(listed) == 0 || p.After != ""; {
			page, err := admin.New(store, nil).List(t.Context(), p)
			testenv.Must(t, err)
			for _, r := range page.Records {
				listed = append(listed, r.Key)
			}
			p.After = page.Next
		}
		if len(listed) != 3 || listed[0] != "order-9" {
			t.Errorf("the pages list %q, want the key and then the two that contain it", listed)
		}

		site.get("records?" + queryOf("since", "1h")).wantRecords(len(keys))
		site.get("records?" + queryOf("until", "1h")).wantRecords(0)
		site.get("records?" + queryOf("since", "2999-01-01 09:00")).wantRecords(0)
		site.get("records?"+queryOf("since", "Monday")).want(http.StatusBadRequest, "Invalid time")
	})
}

var errorChoice = regexp.MustCompile(`name="error" value="([0-9a-f]+)"`) // the choice of one error

func TestDeadLettersRunAgainAfterOneConfirmation(t *testing.T) {
	t.Parallel()
	plainAndEncrypted(t, func(t *testing.T, store driver.Driver, opts ...idem.OperationOption) {
		t.Helper()
		m := newMailer(t, store, opts...)
		m.enqueue(nil, "sent")
		m.enqueue(errNoTopic, "a", "b")
		m.enqueue(errRefused, "c")
		want, shown := []string{"a", "b"}, "2 with <bdi>“no such topic”"
		if isEncrypted := len(opts) > 0; isEncrypted {
			want, shown = []string{"a", "b", "c"}, "3 with <bdi>“(encrypted"
		}

		site := openConsole(t, store)
		first, second := site.get("").follow("Retry them together").want(http.StatusOK, shown), site.get("").follow("Retry them together")
		mostCommon := first.all(errorChoice)[0]
		first.submit().want(http.StatusUnprocessableEntity, "Choose which jobs")
		first.submit("error", mostCommon).want(http.StatusOK, fmt.Sprint("Jobs now due: ", len(want)))
		m.wantResumed(errNoTopic, want...)

		second.submit("error", mostCommon).want(http.StatusOK, "Nothing was changed") // it didn't show their new failures
		m.wantResumed(nil)
		second.back().submit("error", "any").want(http.StatusOK, "Jobs now due: 3")
		m.wantResumed(nil, "a", "b", "c")
		second.back().want(http.StatusOK, "Dead letters: 0")
	})
}

func TestDeadLetterWhoseNestedChargeMayHaveExpiredIsSkippedAndListed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := stores.Memory(t)
		m := newMailer(t, store)
		m.enqueue(errNoTopic, "old")
		time.Sleep(idem.DefaultRetention)
		m.enqueue(errNoTopic, "new")

		done := openConsole(t, store).get("").follow("Retry them together").want(http.StatusOK, "1 (and 1 skipped)").submit("error", "any")
		done.want(http.StatusOK, "Jobs now due: 1", "<bdi>old</bdi></a>: it was stored more than 23 hours ago")
		m.wantResumed(nil, "new")
		done.find("old").submit("action", "retry").want(http.StatusOK, "could repeat a charge")
	})
}

func TestSecondOperatorToRetryAllWaitingJobsLearnsThatNothingChanged(t *testing.T) {
	t.Parallel()
	onEveryStore(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		m, site := newMailer(t, store), openConsole(t, store)
		m.enqueue(errTimeout, "a", "b")
		first, second := site.find("a").submit("action", "retry-all"), site.find("b").submit("action", "retry-all")
		first.submit().want(http.StatusOK, "Jobs now due: 2")
		m.awaitTick()
		second.submit().want(http.StatusOK, "Nothing was changed")

		m.wantResumed(errTimeout, "a", "b")
		site.find("a").submit("action", "retry-all").submit().want(http.StatusOK, "Jobs now due: 2")
	})
}

func TestDeadLettersWithLongErrorsCanBeToldApart(t *testing.T) {
	t.Parallel()
	onEveryStore(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		m, page := newMailer(t, store), strings.Repeat("<p>", 500)
		m.enqueue(fmt.Errorf("%w: %s", errNoTopic, page), "a")
		m.enqueue(fmt.Errorf("%w: %s", errRefused, page), "b")
		all, err := admin.New(store, nil).DeadLetters(t.Context(), "mail", "send")
		groups, _ := all.Preview().ByError(3)
		if chosen := all.Select(admin.Selection{Containing: "no such topic"}); err != nil || len(chosen) != 1 || len(groups) != 2 {
			t.Errorf("got %d matches, %d errors, and %v, want 1 and 2", len(chosen), len(groups), err)
		}
	})
}
