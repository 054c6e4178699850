package apitest_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// reread stores a value, and returns what a call with the result type New gets.
func reread[New, Old any](t *testing.T, stored Old, before, after []idem.OperationOption) (New, error) {
	t.Helper()
	store := stores.Memory(t)
	_, err := idem.Execute(t.Context(), "k", func(context.Context) (Old, error) { return stored, nil }, idem.On(lenientOperationOn(t, store, idem.AtLeastOnce, before...)))
	testenv.Must(t, err)
	return idem.Execute(t.Context(), "k", func(context.Context) (none New, _ error) { return none, errors.New("it ran again") },
		idem.On(lenientOperationOn(t, store, idem.AtLeastOnce, after...)))
}

type (
	quote        struct{ Total, Tax int }
	movedQuote   struct{ Total, Tax int }
	shorterQuote struct{ Total int }
	longerQuote  struct{ Total, Tax, Fee int }
	renamedQuote struct{ Cents, Tax int }
	omittedQuote struct {
		Cents int `json:",omitempty" msgpack:",omitempty"` //nolint:tagliatelle // the name must be that of the other versions
		Tax   int
	}
	page[T any] struct{ Items []T }
)

func named[T any](more ...idem.OperationOption) []idem.OperationOption {
	return append([]idem.OperationOption{idem.WithTypeName[T]("quote")}, more...)
}

func TestFixedNameHoldsAtEveryDepth(t *testing.T) {
	t.Parallel()
	stored := map[string][]*page[quote]{"a": {{Items: []quote{{Total: 500}}}}}
	got, err := reread[map[string][]*page[movedQuote]](t, stored, named[quote](), named[movedQuote]())
	if err != nil || got["a"][0].Items[0].Total != 500 {
		t.Errorf("got %v, %v, want the stored quote", got, err)
	}

	_, err = reread[[]movedQuote](t, []quote{{Total: 500}}, nil, nil)
	wantError(t, err, idem.ErrUnreadable)
	_, err = reread[[]movedQuote](t, []receipt{{Amount: 500}}, nil, named[movedQuote]())
	wantError(t, err, idem.ErrUnreadable)
}

// changeTo returns what idem reports if a stored quote is read as a T, and the error with WithStrictResults.
func changeTo[T any](t *testing.T, c codec.Codec, stored quote) (notice string, strict error) {
	t.Helper()
	observer := idem.WithObserver(idem.Observer{Notice: func(_ context.Context, n idem.Notice) { notice = n.Err.Error() }})
	_, err := reread[T](t, stored, named[quote](idem.WithCodec(c)), named[T](observer))
	testenv.Must(t, err)
	_, strict = reread[T](t, stored, named[quote](idem.WithCodec(c)), named[T](idem.WithCodec(c), idem.WithStrictResults()))
	return notice, strict
}

func TestOnlyARenamedFieldIsReported(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		change  func(*testing.T, codec.Codec, quote) (string, error)
		stored  quote
		harmful bool
	}{
		"unchanged":            {changeTo[movedQuote], quote{Total: 500}, false},
		"removed":              {changeTo[shorterQuote], quote{Tax: 95}, false},
		"added":                {changeTo[longerQuote], quote{500, 95}, false},
		"renamed":              {changeTo[renamedQuote], quote{500, 95}, true},
		"renamed, but zero":    {changeTo[renamedQuote], quote{0, 95}, false},
		"renamed with omitted": {changeTo[omittedQuote], quote{500, 95}, true},
	} {
		for _, c := range []codec.Codec{codec.MessagePack(), codec.JSON()} {
			notice, strict := row.change(t, c, row.stored)
			if strings.Contains(notice, `"Total"`) != row.harmful || errors.Is(strict, idem.ErrUnreadable) != row.harmful {
				t.Errorf("%s, %s: got the notice %q and the strict error %v; harmful: %v", name, c.Name(), notice, strict, row.harmful)
			}
		}
	}
}

func TestCallThatNeedsNoResultIgnoresTheStoredOne(t *testing.T) {
	t.Parallel()
	for _, before := range [][]idem.OperationOption{nil, {idem.WithMaxResultSize(1)}} {
		_, err := reread[struct{}](t, quote{500, 95}, before, nil)
		testenv.Must(t, err)
	}
}
