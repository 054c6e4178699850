package coding_test

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/codec/aead"
	"github.com/idem-go/idem/driver"
	idemmemory "github.com/idem-go/idem/drivers/memory"
	"github.com/idem-go/idem/internal/format/outcome/envelope"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
	"github.com/idem-go/idem/internal/testenv/operations"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// sharedClient is used by every request, and guards its private map with a lock.
type sharedClient struct {
	Region string

	mu      sync.Mutex
	pending map[int]bool
}

func (c *sharedClient) serveUntilDone(ctx context.Context) {
	for ctx.Err() == nil {
		c.mu.Lock()
		c.pending[1] = true
		delete(c.pending, 1)
		c.mu.Unlock()
	}
}

// handleError can be a result, an input, or an error, and has a field that JSON skips.
type handleError[T any] struct {
	Code   string `json:"code"`
	Handle T      `json:"-"`
}

func (e *handleError[T]) Error() string { return e.Code }

// storeEverywhere stores a value with the handle as an input, a result, and a registered error. It
// returns the log of each.
func storeEverywhere[T any](t *testing.T, handle T) []*testenv.Log {
	t.Helper()
	value := &handleError[T]{Code: "limit", Handle: handle}
	var logs []*testenv.Log
	operation := func() *idem.Operation {
		log := new(testenv.Log)
		logs = append(logs, log)
		return memoryOperation(t, idem.AtLeastOnce, idem.WithLogger(log.Logger()), idem.Replayable[*handleError[T]]("handle"))
	}

	pay, err := idem.Wrap(operation(), "pay", idem.KeyOf((*handleError[T]).Error),
		func(context.Context, *handleError[T]) (bool, error) { return true, nil }, idem.Resumable(), idem.WithoutFingerprint())
	testenv.Must(t, err)
	testenv.Must(t, testenv.ErrorOf(pay(t.Context(), value)))

	_, err = idem.Execute(t.Context(), "pay-42", func(context.Context) (*handleError[T], error) { return value, nil }, idem.On(operation()))
	testenv.Must(t, err)

	if err := idem.Do(t.Context(), "pay-42", func(context.Context) error { return value }, idem.On(operation())); !errors.Is(err, value) {
		t.Fatalf("got %v, want the function's error", err)
	}
	return logs
}

// Reading the client's map could end the process. Even without the race detector, it would show as
// a warning about lost data.
func TestPrivateDataOfASharedHandleIsNotRead(t *testing.T) {
	t.Parallel()
	client := &sharedClient{Region: "eu", pending: map[int]bool{0: true}}
	var serving sync.WaitGroup
	serving.Go(func() { client.serveUntilDone(t.Context()) })
	t.Cleanup(serving.Wait)

	for _, log := range slices.Concat(
		storeEverywhere(t, client),
		storeEverywhere(t, []*sharedClient{client}),
		storeEverywhere(t, map[string]*sharedClient{"eu": client}),
		storeEverywhere(t, struct{ Client *sharedClient }{client}),
	) {
		log.WantLines(t, 0)
	}
}

func TestLostPrivateDataOfAPlainHandleIsLogged(t *testing.T) {
	t.Parallel()
	type response struct {
		Status int
		body   string
	}
	var log testenv.Log
	op := memoryOperation(t, idem.AtLeastOnce, idem.WithLogger(log.Logger()))
	for _, want := range []error{nil, idem.ErrUnreadable} {
		_, err := idem.Execute(t.Context(), "pay-42", func(context.Context) (*handleError[response], error) {
			return &handleError[response]{Handle: response{Status: 402, body: "{}"}}, nil
		}, idem.On(op))
		if !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
	log.WantLines(t, 1, ".Handle.body")
}

// reread stores a value, and returns what a call with the result type New gets.
func reread[New, Old any](t *testing.T, stored Old, before, after []idem.OperationOption) (New, error) {
	t.Helper()
	store := stores.Memory(t)
	_, err := idem.Execute(t.Context(), "k", func(context.Context) (Old, error) { return stored, nil }, idem.On(operationOn(t, store, idem.AtLeastOnce, before...)))
	testenv.Must(t, err)
	return idem.Execute(t.Context(), "k", func(context.Context) (none New, _ error) { return none, errors.New("it ran again") },
		idem.On(operationOn(t, store, idem.AtLeastOnce, after...)))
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
	embeddedQuote struct{ omittedQuote }
	page[T any]   struct{ Items []T }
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

// changeTo returns the error of reading a stored quote as a T.
func changeTo[T any](t *testing.T, c codec.Codec, stored quote) error {
	t.Helper()
	_, err := reread[T](t, stored, named[quote](idem.WithCodec(c)), named[T]())
	return err
}

func TestOnlyARenamedFieldIsRefused(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		change  func(*testing.T, codec.Codec, quote) error
		stored  quote
		harmful bool
	}{
		"unchanged":            {changeTo[movedQuote], quote{Total: 500}, false},
		"removed":              {changeTo[shorterQuote], quote{Tax: 95}, false},
		"added":                {changeTo[longerQuote], quote{500, 95}, false},
		"renamed":              {changeTo[renamedQuote], quote{500, 95}, true},
		"renamed, but zero":    {changeTo[renamedQuote], quote{0, 95}, false},
		"renamed with omitted": {changeTo[omittedQuote], quote{500, 95}, true},
		"renamed and embedded": {changeTo[embeddedQuote], quote{500, 95}, true},
	} {
		for _, c := range []codec.Codec{codec.MessagePack(), codec.JSON()} {
			err := row.change(t, c, row.stored)
			refused := errors.Is(err, idem.ErrUnreadable) && strings.Contains(err.Error(), `"Total"`)
			if refused != row.harmful || !refused && err != nil {
				t.Errorf("%s, %s: got %v, want a refusal that names the field: %v", name, c.Name(), err, row.harmful)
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

func ring(t *testing.T, write byte, read ...byte) codec.Transform {
	t.Helper()
	key := func(n byte) aead.Key {
		return aead.Key{ID: string('a' + rune(n)), Secret: bytes.Repeat([]byte{n}, aead.SecretSize)}
	}
	older := make([]aead.Key, 0, len(read))
	for _, n := range read {
		older = append(older, key(n))
	}
	r, err := aead.New(key(write), older...)
	testenv.Must(t, err)
	return r
}

// dump returns the outcomes and fingerprints of all records in the store.
func dump(t *testing.T, store *idemmemory.Store) string {
	t.Helper()
	res, err := store.List(t.Context(), driver.ListParams{Limit: 1000})
	testenv.Must(t, err)
	var all strings.Builder
	for _, r := range res.Records {
		all.Write(r.Outcome)
		all.Write(r.Fingerprint)
	}
	return all.String()
}

func TestEncryptionHidesResultsFailuresAndSteps(t *testing.T) {
	t.Parallel()
	store := stores.Memory(t)
	op := operationOn(t, store, idem.AtLeastOnce, append(replayables(), idem.WithTransforms(ring(t, 1)))...)
	for range 2 {
		got, err := idem.Execute(t.Context(), "value", func(ctx context.Context) (string, error) {
			return idem.Step(ctx, "step", func(context.Context) (string, error) { return "card 4111", nil })
		}, idem.On(op))
		if err != nil || got != "card 4111" {
			t.Fatal(got, err)
		}
		err = idem.Do(t.Context(), "failure", func(context.Context) error {
			return errors.Join(errors.New("card 4111"), &declinedError{Code: "4111", Limit: 500})
		}, idem.On(op))
		if _, ok := errors.AsType[*declinedError](err); !ok || !strings.Contains(err.Error(), "card 4111") {
			t.Fatal(err)
		}
	}
	if all := dump(t, store); len(all) < 100 || strings.Contains(all, "4111") {
		t.Fatalf("%q", all)
	}
}

// unsealed is a transform that always fails to encrypt.
type unsealed struct{ codec.Transform }

func (unsealed) Name() string                                { return "unsealed" }
func (unsealed) Seal([]byte, []byte, []byte) ([]byte, error) { return nil, errors.New("no key") }

func TestObserverIsToldIfAResolvedOutcomeCannotBeEncrypted(t *testing.T) {
	t.Parallel()
	told := 0
	op := memoryOperation(t, idem.AtMostOnce, idem.WithTransforms(unsealed{}),
		idem.WithObserver(idem.Observer{Notice: func(ctx context.Context, n idem.Notice) {
			if _, ok := ctx.Deadline(); n.Kind == idem.NoticeNotRecorded && !ok { // the context has no deadline
				told++
			}
		}}))
	_ = idem.Do(t.Context(), "pay-42", func(context.Context) error { return context.Canceled }, idem.On(op))
	if err := op.Resolve(context.Background(), "pay-42", idem.Failed(errDeclined)); err != nil || told != 1 {
		t.Fatal(err, told)
	}
}

func TestEncryptedOutcomeCanBeReadAfterAChangeOfTheKey(t *testing.T) {
	t.Parallel()
	store, pay := stores.Memory(t), new(charge)
	call := func(transforms ...codec.Transform) error {
		var opts []idem.OperationOption
		if len(transforms) > 0 {
			opts = append(opts, idem.WithTransforms(transforms...))
		}
		got, err := idem.Execute(t.Context(), "pay-42", pay.Run, idem.On(operationOn(t, store, idem.AtLeastOnce, opts...)))
		if err == nil && got.Amount != 1 {
			t.Error(got)
		}
		return err
	}
	for range 2 {
		testenv.Must(t, call(ring(t, 1)))
	}
	if err := call(ring(t, 2, 1)); err != nil {
		t.Fatal("with a new key and the old one:", err)
	}
	for name, err := range map[string]error{"a wrong key": call(ring(t, 2)), "no transform": call()} {
		if wantError(t, err, idem.ErrUnreadable); pay.Runs.Load() != 1 {
			t.Error(name, err, pay.Runs.Load())
		}
	}
}

func TestEncryptedOutcomeCannotBeCopiedToAnotherKey(t *testing.T) {
	t.Parallel()
	store, pay := stores.Memory(t), new(charge)
	op := operationOn(t, store, idem.AtLeastOnce, idem.WithTransforms(ring(t, 1)))
	if _, err := idem.Execute(t.Context(), "pay-42", pay.Run, idem.On(op)); err != nil {
		t.Fatal(err)
	}
	from, err := store.Inspect(t.Context(), driver.InspectParams{Key: driver.Key{Scope: "payments", ID: "pay-42"}})
	testenv.Must(t, err)
	to := driver.ClaimParams{
		Key: driver.Key{Scope: "payments", ID: "pay-43"}, Token: driver.Token{1}, Lease: idem.DefaultLeaseTTL,
		OnLapse: driver.TakeOver, Guarantee: driver.AtLeastOnce, Format: 1,
	}
	if _, err := store.Claim(t.Context(), to); err != nil {
		t.Fatal(err)
	}
	if _, err := store.Complete(t.Context(), driver.CompleteParams{
		Key: to.Key, Token: to.Token, To: driver.StateCompleted, Outcome: from.Record.Outcome,
		Retention: idem.DefaultRetention, Format: 1,
	}); err != nil {
		t.Fatal(err)
	}
	_, err = idem.Execute(t.Context(), "pay-43", pay.Run, idem.On(op))
	if wantError(t, err, idem.ErrUnreadable); !errors.Is(err, aead.ErrOpen) || pay.Runs.Load() != 1 {
		t.Fatal(err, pay.Runs.Load())
	}
}

// broken is a transform that always fails to encrypt.
type broken struct{ codec.Transform }

func (broken) Name() string                                { return "broken" }
func (broken) Seal([]byte, []byte, []byte) ([]byte, error) { return nil, spy.ErrCut }

func TestOutcomeThatCannotBeEncryptedIsNotStored(t *testing.T) {
	t.Parallel()
	store := stores.Memory(t)
	op := operationOn(t, store, idem.AtLeastOnce, idem.WithTransforms(broken{}))
	value := func(context.Context) (string, error) { return "card 4111", nil }
	if got, err := idem.Execute(t.Context(), "value", value, idem.On(op)); err != nil || got != "card 4111" {
		t.Fatal(got, err)
	}
	_, err := idem.Execute(t.Context(), "value", value, idem.On(op))
	wantError(t, err, idem.ErrResultOmitted)
	runs := 0
	for range 2 {
		_ = idem.Do(t.Context(), "failure", func(context.Context) error { runs++; return idem.Permanent(errors.New("card 4111")) }, idem.On(op))
	}
	if all := dump(t, store); strings.Contains(all, "4111") || runs != 1 {
		t.Fatalf("%q, %d runs", all, runs)
	}
}

func TestWrongTransformsAreRefused(t *testing.T) {
	t.Parallel()
	var tooMany []codec.Transform
	for i := range envelope.MaxTransforms + 1 {
		tooMany = append(tooMany, operations.RenamedTransform{Transform: ring(t, 1), As: strconv.Itoa(i)})
	}
	for name, opt := range map[string]idem.OperationOption{
		"none":      idem.WithTransforms(),
		"nil":       idem.WithTransforms(nil),
		"twice":     idem.WithTransforms(ring(t, 1), ring(t, 2)),
		"too many":  idem.WithTransforms(tooMany...),
		"no name":   idem.WithTransforms(operations.RenamedTransform{Transform: ring(t, 1), As: ""}),
		"short key": idem.WithFingerprintKey([]byte("short")),
	} {
		if _, err := idem.New("p", stores.Memory(t), idem.AtLeastOnce, opt); !errors.Is(err, idem.ErrConfig) {
			t.Error(name, err)
		}
	}
}

func TestResultThatIsTooLargeIsOmitted(t *testing.T) {
	t.Parallel()
	large := strings.Repeat("x", 2000)
	tooLarge := func(ctx context.Context, do func() error) error { return driver.ErrTooLarge }
	for name, set := range map[string]func(*spy.Driver) []idem.OperationOption{
		"option": func(*spy.Driver) []idem.OperationOption { return []idem.OperationOption{idem.WithMaxResultSize(1000)} },
		"backend": func(s *spy.Driver) []idem.OperationOption {
			s.Set(&s.CompleteHook, func(ctx context.Context, do func() error) error {
				s.Set(&s.CompleteHook, nil)
				return tooLarge(ctx, do)
			})
			return nil
		},
	} {
		store := spy.New(t)
		op := operationOn(t, store, idem.AtLeastOnce, set(store)...)
		runs := 0
		call := func() (string, error) {
			return idem.Execute(t.Context(), "pay-42", func(context.Context) (string, error) { runs++; return large, nil }, idem.On(op))
		}
		if got, err := call(); err != nil || got != large {
			t.Fatalf("%s: the first caller gets %d bytes, %v", name, len(got), err)
		}
		_, err := call()
		if wantError(t, err, idem.ErrResultOmitted); runs != 1 {
			t.Fatalf("%s: %d runs", name, runs)
		}
	}
}

func TestFunctionDoesNotRunAgainIfItsOutcomeIsDamaged(t *testing.T) {
	t.Parallel()
	store, pay := &damaged{Driver: spy.New(t), at: 1 << 20}, new(charge)
	op := operationOn(t, store, idem.AtLeastOnce)
	for range 2 {
		if _, err := idem.Execute(t.Context(), "pay-42", pay.Run, idem.On(op)); err != nil {
			t.Fatal(err)
		}
	}
	for store.at = range store.size {
		_, err := idem.Execute(t.Context(), "pay-42", pay.Run, idem.On(op))
		if wantError(t, err, idem.ErrUnreadable); pay.Runs.Load() != 1 {
			t.Fatal("the function ran again")
		}
	}
}

func TestCallerGetsTheResultAlthoughTheCodecPanics(t *testing.T) {
	t.Parallel()
	for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce} {
		op, pay := memoryOperation(t, g), new(charge)
		bad := idem.WithCodec(explodes{codec.JSON()})
		got, err := idem.Execute(t.Context(), "pay-42", pay.Run, idem.On(op), bad)
		if err != nil || got.Amount != 1 {
			t.Fatalf("%v: the caller gets %v, %v", g, got, err)
		}
		_, err = idem.Execute(t.Context(), "pay-42", pay.Run, idem.On(op))
		wantError(t, err, idem.ErrResultOmitted)

		_, _ = idem.Execute(t.Context(), "pay-43", pay.Run, idem.On(op), idem.WithCodec(codec.JSON()))
		_, err = idem.Execute(t.Context(), "pay-43", pay.Run, idem.On(op), bad)
		if wantError(t, err, idem.ErrUnreadable); pay.Runs.Load() != 2 {
			t.Fatalf("%v: %d runs", g, pay.Runs.Load())
		}
	}
}

func TestCallerGetsTheResultAlthoughATransformPanics(t *testing.T) {
	t.Parallel()
	op, pay := memoryOperation(t, idem.AtLeastOnce, idem.WithTransforms(explodes{codec.JSON()})), new(charge)
	got, err := idem.Execute(t.Context(), "pay-42", pay.Run, idem.On(op))
	if err != nil || got.Amount != 1 {
		t.Fatal(got, err)
	}
	_, err = idem.Execute(t.Context(), "pay-42", pay.Run, idem.On(op))
	if wantError(t, err, idem.ErrResultOmitted); pay.Runs.Load() != 1 {
		t.Fatal(pay.Runs.Load(), "runs")
	}
}

func TestCodecNeedNotBeComparable(t *testing.T) {
	t.Parallel()
	op, pay := memoryOperation(t, idem.AtLeastOnce, idem.WithCodec(listed{Codec: codec.JSON()})), new(charge)
	for range 2 {
		for _, opts := range [][]idem.ExecuteOption{nil, {idem.WithCodec(listed{Codec: codec.MessagePack()})}} {
			if got, err := idem.Execute(t.Context(), "pay-42", pay.Run, append(opts, idem.On(op))...); err != nil || got.Amount != 1 {
				t.Fatal(got, err)
			}
		}
	}
}

// damaged is a store that returns outcomes with one wrong byte.
type damaged struct {
	*spy.Driver

	at   int // the position of the wrong byte
	size int // the length of the last outcome
}

func (d *damaged) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	res, err := d.Driver.Claim(ctx, p)
	if d.size = len(res.Outcome); d.at < d.size {
		res.Outcome = bytes.Clone(res.Outcome)
		res.Outcome[d.at] ^= 0x03
	}
	return res, err
}

// explodes is a codec and a transform whose methods panic.
type explodes struct{ codec.Codec }

func (explodes) Append([]byte, any) ([]byte, error)          { panic("codec") }
func (explodes) Decode([]byte, any) error                    { panic("codec") }
func (explodes) Seal([]byte, []byte, []byte) ([]byte, error) { panic("transform") }
func (explodes) Open([]byte, []byte, []byte) ([]byte, error) { panic("transform") }

// listed is a codec that cannot be compared with ==.
type listed struct {
	codec.Codec
	_ []string
}

func TestCodecNeedsAName(t *testing.T) {
	t.Parallel()
	_, err := memoryOperation(t, idem.AtLeastOnce).With(idem.WithCodec(renamedCodec{codec.JSON(), ""}))
	wantError(t, err, idem.ErrConfig)
}
