package apitest_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/allstores"
	"github.com/idem-go/idem/transports/idemhttp"
)

// constructor is [idem.New], or a function like it.
type constructor func(idem.Alias, driver.Driver, idem.Guarantee, ...idem.OperationOption) (*idem.Operation, error)

func newWithStrict(alias idem.Alias, d driver.Driver, g idem.Guarantee, opts ...idem.OperationOption) (*idem.Operation, error) {
	return idem.NewOperation(alias, d, g, append(opts, idem.Strict())...)
}

// answersOf makes a call for each way to end, and returns what the callers have got.
func answersOf(t *testing.T, build constructor, store driver.Driver, g idem.Guarantee) (answers []string) {
	t.Helper()
	opts := []idem.OperationOption{idem.WithLogger(slog.New(slog.DiscardHandler))}
	if g != idem.ExactlyOnce {
		opts = append(opts, namesDeclined)
	}
	op, err := build("payments", store, g, opts...)
	testenv.Must(t, err)

	for _, failure := range []error{nil, errDeclined, errors.New("undeclared"), context.DeadlineExceeded} {
		res, err := idem.ExecuteResult(t.Context(), fmt.Sprint(failure), func(ctx context.Context) (string, error) {
			attempt, _ := idem.FromContext(ctx)
			return idem.Step(ctx, "charge", func(context.Context) (string, error) { return attempt.StepKey("charge"), failure })
		}, idem.On(op), idem.WithScope("tenant"), idem.WithFingerprint(42))
		answers = append(answers, fmt.Sprintf("%q, ran %v, replayed %v, failed %v, declined %v, unknown %v",
			res.Value, res.Ran, res.Replayed, err != nil, errors.Is(err, errDeclined), errors.Is(err, idem.ErrOutcomeUnknown)))
	}
	_, err = idemhttp.New(op)
	return append(answers, fmt.Sprint("a middleware without a principal: ", err))
}

// recordsOfCalls returns the keys, states and fingerprints in a store, without those of steps,
// whose keys contain a time.
func recordsOfCalls(t *testing.T, store driver.Driver) (records []string) {
	t.Helper()
	lister, _ := driver.As[driver.Lister](store)
	page, err := lister.List(t.Context(), driver.ListParams{Limit: 100})
	testenv.Must(t, err)
	for _, r := range page.Records {
		if r.Key.ID == "<nil>" || r.Key.ID == "declined" || r.Key.ID == "undeclared" {
			records = append(records, fmt.Sprintf("%q %v %x", r.Key, r.State, r.Fingerprint))
		}
	}
	slices.Sort(records)
	return records
}

func TestNewIsNewOperationWithStrict(t *testing.T) {
	t.Parallel()
	underEachGuarantee(t, func(t *testing.T, _ driver.Driver, g idem.Guarantee) {
		t.Helper()
		history := func(first, second constructor) []string {
			store := allstores.Open(t, testenv.SQLite)
			return slices.Concat(answersOf(t, first, store, g), answersOf(t, second, store, g), recordsOfCalls(t, store))
		}
		want := history(newWithStrict, newWithStrict)
		for name, got := range map[string][]string{
			"New":                        history(idem.New, idem.New),
			"New, and then NewOperation": history(idem.New, newWithStrict),
			"NewOperation, and then New": history(newWithStrict, idem.New),
		} {
			if !slices.Equal(got, want) {
				t.Errorf("%s:\ngot  %q\nwant %q", name, got, want)
			}
		}
		if slices.Equal(history(idem.NewOperation, idem.NewOperation), want) {
			t.Error("the comparison does not notice that an operation is not strict")
		}
	})
}
