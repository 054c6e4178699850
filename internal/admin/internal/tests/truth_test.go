package tests_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/big"
	"net/netip"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemhttp"
)

var because = admin.Reason{Who: "ann", Why: "ticket 7"}

type Audited struct {
	At time.Time `json:"createdAt"`
}

type line struct {
	Cents int64  `json:"amount,string"`
	Note  string `json:"-"             msgpack:"n"`
}

type bill struct {
	Audited

	Lines  []*line `json:"items"`
	ByDay  map[[2]int]line
	Hash   [4]byte
	Total  *big.Int
	Client netip.Addr
	Limit  float64
}

func TestResultThatIsShownCanBeRecorded(t *testing.T) {
	t.Parallel()
	d, s := memory(t)
	op := stores.Operation(t, "payments", d, idem.AtMostOnce)
	call := func(key string, failure error) (bill, error) {
		return idem.Execute(t.Context(), key, func(context.Context) (bill, error) {
			return bill{
				Audited{time.Unix(1e9, 5).UTC()}, []*line{{math.MaxInt64, "tea"}, nil}, map[[2]int]line{{1, 2}: {7, "x"}},
				[4]byte{1, 2, 3, 4}, big.NewInt(1234), netip.MustParseAddr("10.0.0.7"), math.Inf(1),
			}, failure
		}, idem.On(op))
	}
	want, err := call("paid", nil)
	testenv.Must(t, err)
	_, _ = call("lost", context.DeadlineExceeded)

	shown := show(t, s, "paid").Outcome.Result
	finding, err := admin.FoundSuccess(shown)
	testenv.Must(t, err)
	testenv.Must(t, s.Resolve(t.Context(), show(t, s, "lost"), finding, because))
	if got, err := call("lost", errDeclined); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("after recording %s, a call got %+v, %v; want %+v", shown, got, err, want)
	}
}

func TestListTellsFailuresFromTheBeginningsOfOutcomes(t *testing.T) {
	t.Parallel()
	allstores.Each(t, allstores.Durable, func(t *testing.T, name testenv.Name) {
		t.Helper()
		d := allstores.Open(t, name)
		op := stores.Operation(t, "payments", d, idem.AtMostOnce)
		for _, code := range []int{201, 402, 500} {
			_, err := idem.Execute(t.Context(), strconv.Itoa(code), func(context.Context) (idemhttp.Response, error) {
				return idemhttp.Response{Status: code, Body: make([]byte, 5000)}, nil
			}, idem.On(op))
			testenv.Must(t, err)
		}
		run(t, op, "declined", idem.Permanent(errors.New(strings.Repeat("no", 5000))))

		measured := &measuring{Driver: d}
		o, err := admin.New(measured, ignore).Overview(t.Context(), admin.ScanAll)
		testenv.Must(t, err)
		if got := fmt.Sprint(o.Counts); got != "map[payments:map[failed:3 succeeded:1]]" || measured.largest > 1024 {
			t.Errorf("got the counts %s from outcomes of %d bytes, want 3 failed and 1 succeeded from at most 1024", got, measured.largest)
		}
	})
}

// measuring remembers the size of the largest outcome that List has returned.
type measuring struct {
	driver.Driver

	largest int
}

func (m *measuring) List(ctx context.Context, p driver.ListParams) (driver.ListResult, error) {
	res, err := m.Driver.(driver.Lister).List(ctx, p)
	for _, r := range res.Records {
		m.largest = max(m.largest, len(r.Outcome))
	}
	return res, err
}

func TestStepsAreShownWithTheirKeyAndNotListed(t *testing.T) {
	t.Parallel()
	for length := 225; length < 260; length++ {
		d, s := memory(t)
		testenv.Must(t, idem.Do(t.Context(), "k", func(ctx context.Context) error {
			_, err := idem.Step(ctx, "charge", func(context.Context) (int, error) { return 1, nil })
			return err
		}, idem.On(stores.Operation(t, "payments", d, idem.AtLeastOnce)), idem.WithScope(strings.Repeat("s", length))))

		page, err := s.List(t.Context(), admin.ListParams{})
		if err != nil || len(page.Records) != 1 {
			t.Fatalf("a scope of %d bytes: got %d records and %v, want one", length, len(page.Records), err)
		}
		if r, err := s.Show(t.Context(), page.Records[0].Stored); len(r.Steps) != 1 || r.Steps[0].Name != "charge" {
			t.Errorf("got the steps %v and %v, want the charge", r.Steps, err)
		}
	}
}

func TestDamagedRecordCanBeForgotten(t *testing.T) {
	t.Parallel()
	allstores.Each(t, allstores.Durable, func(t *testing.T, name testenv.Name) {
		t.Helper()
		place := allstores.NewPlace(t, name)
		store := place.Open(t)
		op := stores.Operation(t, "payments", store.Driver, idem.AtMostOnce)
		s := admin.New(store.Driver, ignore)

		for _, forget := range []func(admin.Record) error{
			func(r admin.Record) error { return s.Forget(t.Context(), r, because) },
			func(admin.Record) error { return op.Forget(t.Context(), "k") },
		} {
			run(t, op, "k", nil)
			if store.DB != nil {
				store.DB.MustExec("UPDATE " + place.Table + " SET outcome = NULL")
			} else {
				testenv.Must(t, store.Redis.Do(t.Context(), store.Redis.B().Set().Key(place.Table+":8:payments:k").Value("idem").Build()).Error())
			}

			if page, err := s.List(t.Context(), admin.ListParams{Status: admin.Damaged, Scan: admin.ScanAll}); len(page.Records) != 1 {
				t.Errorf("the list has %d damaged records (%v), want 1", len(page.Records), err)
			}
			r := show(t, s, "k")
			testenv.Must(t, forget(r))
			if _, err := s.Show(t.Context(), r.Stored); r.Status != admin.Damaged || !errors.Is(err, admin.ErrNotFound) {
				t.Errorf("the record was %s, and afterwards Show returned %v; want damaged, and no record", r.Status, err)
			}
		}
	})
}

func TestResponseThatNoClientCouldUseIsRefused(t *testing.T) {
	t.Parallel()
	for want, r := range map[string]struct {
		status       int
		header, body string
	}{
		"invalid HTTP status":  {status: 2011},
		"must not have a body": {status: 204, body: "x"},
		"must have the form":   {status: 201, header: "Location /7"},
		"invalid header name":  {status: 201, header: "My Header: 1"},
		"cannot be replayed":   {status: 201, header: "content-length: 1"},
		"control character":    {status: 201, header: "A: 1\r\nB: 2"},
		"not valid JSON":       {status: 201, body: `{"id":`},
	} {
		if _, err := admin.FoundResponse(r.status, []string{r.header}, []byte(r.body)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: got %v, want an error with %q", r, err, want)
		}
	}
}

func TestToolResultsHaveTheSameStatusWithEitherCodec(t *testing.T) {
	t.Parallel()
	d, s := memory(t)
	op := stores.Operation(t, "payments", d, idem.AtMostOnce)
	for stored, want := range map[string]admin.Status{
		`{"result":{"content":[]},"output":{"isError":true}}`:                                      admin.Succeeded,
		`{"result":{"content":[],"isError":true}}`:                                                 admin.Failed,
		`{"result":{"_meta":{"idempotency_code":"response_omitted"},"content":[],"isError":true}}`: admin.Completed,
		"not from a tool": admin.Succeeded,
	} {
		for _, c := range []codec.Codec{codec.MessagePack(), codec.JSON()} {
			key := c.Name() + stored
			_, err := idem.Execute(t.Context(), key, func(context.Context) ([]byte, error) { return []byte(stored), nil }, idem.On(op), idem.WithCodec(c))
			testenv.Must(t, err)
			if got := show(t, s, key).Status; got != want {
				t.Errorf("%s: got %s, want %s", key, got, want)
			}
		}
	}
}
