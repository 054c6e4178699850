package tests_test

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/core"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/internal/wrap"
)

func TestBacklogsOnSQLIncludeTheFunctionsThatThisProcessLacks(t *testing.T) {
	t.Parallel()
	allstores.Each(t, allstores.Databases, func(t *testing.T, name testenv.Name) {
		t.Helper()
		store, key := allstores.Open(t, name), idem.KeyOf(strings.Clone)
		fail := func(context.Context, string) error { return errBrokerDown }
		wrapAs := func(op *idem.Operation, name string, kind idem.WrapOption) func(context.Context, string) (bool, error) {
			call, err := idem.Wrap(op, name, key, func(ctx context.Context, _ string) (bool, error) {
				return false, errors.Join(failedStep(ctx, "reserve", nil), errBrokerDown)
			}, kind)
			testenv.Must(t, err)
			return call
		}

		for _, alias := range []idem.Alias{"events", "events of another service"} {
			earlier := stores.Operation(t, alias, store, idem.AtLeastOnce)
			publish, err := idem.Later(earlier, "publish", key, fail)
			testenv.Must(t, err)
			testenv.Must(t, errors.Join(publish(t.Context(), "13"), publish(t.Context(), "14"), earlier.Drain(t.Context())))
			_, _ = wrapAs(earlier, "charge", idem.UntilDone())(t.Context(), "order-7")
			_, _ = wrapAs(earlier, "export", idem.Resumable())(t.Context(), "report-1")
		}

		renamed := stores.Operation(t, "events", store, idem.AtLeastOnce)
		testenv.Must(t, testenv.ErrorOf(idem.Later(renamed, "send", key, fail)))
		wrapAs(renamed, "export", idem.Resumable())

		backlogs, err := wrap.Backlogs(t.Context(), core.Of(renamed))
		testenv.Must(t, err)
		got := map[string]int{}
		for _, b := range backlogs {
			got[b.Name] = b.Calls
		}
		if want := map[string]int{"send": 0, "publish": 2, "charge": 1}; !maps.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}

		for overdue, want := range map[time.Duration][]string{-time.Second: {"publish"}, time.Hour: nil} {
			if got, err := wrap.StrandedHandlers(t.Context(), core.Of(renamed), overdue); err != nil || !slices.Equal(got, want) {
				t.Errorf("jobs overdue by %v: got the missing handlers %q and %v, want %q", overdue, got, err, want)
			}
		}
	})
}
