package tests_test

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/driverkit/traits"
	"github.com/idem-go/idem/internal/format/outcome/envelope"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

type fullStore interface {
	driver.Driver
	driver.Inspector
	driver.Resolver
	driver.Lister
	driver.StepKeeper
	driver.Resumer
}

// staged lets a test choose a store's abilities, and act before each request.
type staged struct {
	fullStore
	traits.Holder

	limit    func(*driver.Capabilities)
	pageSize int                                         // 0 for the size that was asked for
	before   func(ctx context.Context, params any) error // an error fails the request
}

var errCut = errors.New("connection cut")

func lacking(f driver.Features) func(*driver.Capabilities) {
	return func(c *driver.Capabilities) { c.Features &^= f }
}

func through[P, R any](ctx context.Context, s *staged, send func(context.Context, P) (R, error), p P) (res R, _ error) {
	if s.before != nil {
		if err := s.before(ctx, p); err != nil {
			return res, err
		}
	}
	return send(ctx, p)
}

func (s *staged) Capabilities() driver.Capabilities {
	caps := s.fullStore.Capabilities()
	if s.limit != nil {
		s.limit(&caps)
	}
	return caps
}

func (s *staged) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	return through(ctx, s, s.fullStore.Claim, p)
}

func (s *staged) Inspect(ctx context.Context, p driver.InspectParams) (driver.InspectResult, error) {
	return through(ctx, s, s.fullStore.Inspect, p)
}

func (s *staged) Resolve(ctx context.Context, p driver.ResolveParams) (driver.ResolveResult, error) {
	return through(ctx, s, s.fullStore.Resolve, p)
}

func (s *staged) Steps(ctx context.Context, p driver.StepsParams) (driver.StepsResult, error) {
	return through(ctx, s, s.fullStore.Steps, p)
}

// Unfinished reverses each page, because drivers promise no order within one.
func (s *staged) Unfinished(ctx context.Context, p driver.UnfinishedParams) (driver.UnfinishedResult, error) {
	res, err := through(ctx, s, s.fullStore.Unfinished, p)
	slices.Reverse(res.Keys)
	return res, err
}

// List cuts outcomes off, as a server does.
func (s *staged) List(ctx context.Context, p driver.ListParams) (driver.ListResult, error) {
	if s.pageSize > 0 {
		p.Limit = s.pageSize
	}
	res, err := through(ctx, s, s.fullStore.List, p)
	for i := range res.Records {
		r := &res.Records[i]
		r.Outcome = r.Outcome[:min(len(r.Outcome), p.MaxOutcome)]
	}
	return res, err
}

// beforeThe calls act before the nth request with the parameter type P.
func beforeThe[P any](n int, act func()) func(context.Context, any) error {
	return func(_ context.Context, params any) error {
		if _, ok := params.(P); ok {
			if n--; n == 0 {
				act()
			}
		}
		return nil
	}
}

// fixed is a store that shows the records that a test wrote down, and lists them in that order.
type fixed struct {
	fullStore

	records []driver.Record
	input   []byte // of every record
}

func holding(t *testing.T, records ...driver.Record) *fixed {
	t.Helper()
	return &fixed{fullStore: stores.Memory(t), records: records}
}

func (f *fixed) Inspect(_ context.Context, p driver.InspectParams) (driver.InspectResult, error) {
	i := slices.IndexFunc(f.records, func(r driver.Record) bool { return r.Key == p.Key })
	if i < 0 {
		return driver.InspectResult{}, nil
	}
	return driver.InspectResult{Found: true, Record: f.records[i], Input: f.input}, nil
}

func (f *fixed) List(_ context.Context, p driver.ListParams) (res driver.ListResult, _ error) {
	from, _ := strconv.Atoi(p.After)
	for i := from; i < len(f.records); i++ {
		if len(res.Records) == p.Limit {
			res.Next = strconv.Itoa(i)
			break
		}
		r := &f.records[i]
		hasKey := (p.Scope == "" || p.Scope == r.Key.Scope) && (p.ID == "" || p.ID == r.Key.ID) && strings.Contains(r.Key.ID, p.IDPart)
		if hasKey && r.Matches(p.State) {
			res.Records = append(res.Records, *r)
		}
	}
	return res, nil
}

// keyIn returns the stored form of a key.
func keyIn(operation, key string, scopes ...string) driver.Key {
	return admin.KeyOf(admin.Name{Operation: operation, Scopes: scopes, Key: key})
}

// succeededWith returns the record of a call that returned a result of the named type.
func succeededWith(t *testing.T, key driver.Key, typeName string, result any) driver.Record {
	t.Helper()
	stored, err := codec.MessagePack().Append(envelope.AppendHeader(nil, envelope.Value, "msgpack", typeName, ""), &result)
	testenv.Must(t, err)
	return driver.Record{Key: key, State: driver.StateCompleted, Outcome: envelope.Close(stored)}
}

func unknownAt(key driver.Key) driver.Record {
	return driver.Record{Key: key, State: driver.StateUncertain}
}

func showKey(t *testing.T, s *admin.Store, key driver.Key) admin.Record {
	t.Helper()
	r, err := s.Show(t.Context(), key)
	testenv.Must(t, err)
	return r
}
