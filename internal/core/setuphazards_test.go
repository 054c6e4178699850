package core_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec/aead"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/operations"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestOptionsThatCancelAProtectionAreRefusedAtStartup(t *testing.T) {
	t.Parallel()
	type (
		payment struct {
			Cents int
			Card  struct{ Number string }
		}
		onOp   = []idem.OperationOption
		onFunc = []idem.WrapOption
	)
	ring, err := aead.New(aead.Key{ID: "1", Secret: make([]byte, aead.SecretSize)})
	testenv.Must(t, err)
	var (
		zstd, kms      = operations.RenamedTransform{Transform: ring, As: "zstd"}, operations.RenamedTransform{Transform: ring, As: "kms"}
		apply          = idem.WithTransforms
		list, constant = idem.WithInputFingerprint, idem.WithFingerprint
		retain         = idem.WithRetention
	)

	for name, c := range map[string]struct {
		op   onOp
		fn   onFunc
		want string
	}{
		"compression replaces encryption": {onOp{apply(ring), apply(zstd)}, nil, "plaintext"},
		"compression is added":            {onOp{apply(ring), apply(zstd, ring)}, nil, ""},
		"other encryption":                {onOp{apply(ring), apply(kms)}, nil, ""},
		"only compression":                {onOp{apply(zstd)}, nil, ""},

		"a month in seconds":     {onOp{retain(30 * 24 * 60 * 60)}, nil, "only 2.592ms"},
		"a week in milliseconds": {nil, onFunc{retain(7 * 24 * 60 * 60 * 1000)}, "only 604.8ms"},
		"a month in millis":      {onOp{retain(30 * 24 * 60 * 60 * 1000)}, nil, "only 2.592s"},
		"a round retention":      {onOp{retain(10800 * time.Millisecond)}, onFunc{retain(24*time.Hour + 432*time.Millisecond)}, ""},
		"a short retention":      {onOp{retain(54 * time.Millisecond)}, onFunc{retain(time.Second / 3)}, ""},

		"a field's name":     {nil, onFunc{constant("Cents")}, "is a constant"},
		"a method's name":    {nil, onFunc{constant("Payload")}, "is a constant"},
		"an empty input":     {nil, onFunc{constant(payment{}, "Cents")}, "is a constant"},
		"one request":        {nil, onFunc{constant(payment{Cents: 5})}, ""},
		"a version":          {nil, onFunc{constant("v2")}, ""},
		"an unused constant": {nil, onFunc{list(), constant("Cents")}, ""},

		"separate lists":       {nil, onFunc{list("Cents"), list("Card")}, "earlier fields"},
		"a shorter list":       {nil, onFunc{list("Cents", "Card"), list("Cents")}, ""},
		"a narrower path":      {nil, onFunc{list("Card"), list("Card.Number")}, ""},
		"a wider path":         {nil, onFunc{list("Card.Number"), list("Card")}, ""},
		"another type's field": {nil, onFunc{list("Amount"), list("Cents")}, ""},
		"all fields first":     {nil, onFunc{list(), list("Cents")}, ""},
		"all fields last":      {nil, onFunc{list("Cents"), list()}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			op, err := idem.New("payments", stores.Memory(t), idem.AtLeastOnce, c.op...)
			if err == nil {
				_, err = idem.Wrap(op, "pay", func(payment) (string, error) { return "k", nil },
					func(context.Context, payment) (int, error) { return 0, nil }, append(c.fn, idem.WithoutFingerprint())...)
			}

			if c.want == "" {
				testenv.Must(t, err)
			} else {
				wantError(t, err, idem.ErrConfig)
				testenv.WantMessage(t, err, c.want)
			}
		})
	}
}

func TestObserverThatLosesAHookIsLoggedOnce(t *testing.T) {
	t.Parallel()
	var (
		begin  = idem.Observer{Begin: func(ctx context.Context, _ idem.Info) context.Context { return ctx }}
		notice = idem.Observer{Notice: func(context.Context, idem.Notice) { t.Error("got a notice during setup") }}
		end    = idem.Observer{End: func(context.Context, idem.Info, error, time.Duration) {}}
	)
	for name, c := range map[string]struct {
		earlier, later idem.Observer
		lines          int
	}{
		"Begin is lost":  {begin, end, 1},
		"Notice is lost": {notice, end, 1},
		"End is lost":    {end, notice, 1},
		"the same hooks": {notice, notice, 0},
		"no hooks":       {notice, idem.Observer{}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var ofNew, ofWith testenv.Log
			memoryOperation(t, idem.AtLeastOnce, idem.WithObserver(c.earlier), idem.WithObserver(c.later), idem.WithLogger(ofNew.Logger()))
			ofNew.WantLines(t, c.lines, "idem: hazard", "lacks a hook")

			op := memoryOperation(t, idem.AtLeastOnce, idem.WithObserver(c.earlier), idem.WithLogger(ofWith.Logger()))
			for range 2 {
				testenv.Must(t, testenv.ErrorOf(op.With(idem.WithObserver(c.later))))
			}
			ofWith.WantLines(t, c.lines, "idem: hazard", "lacks a hook")
		})
	}
}

// wrapInput returns the errors of Wrap and WrapBatch for a function that takes an In.
func wrapInput[In any](t *testing.T, opts ...idem.WrapOption) [2]error {
	t.Helper()
	op := memoryOperation(t, idem.AtLeastOnce)
	key := func(In) (string, error) { return "k", nil }
	fn := func(context.Context, In) (int, error) { return 0, nil }
	return [2]error{testenv.ErrorOf(idem.Wrap(op, "one", key, fn, opts...)), testenv.ErrorOf(idem.WrapBatch(op, "all", key, fn, opts...))}
}

func TestWrapMustChooseWhetherToCompareAnInputThatIsMoreThanAnID(t *testing.T) {
	t.Parallel()
	type orderID string
	for _, errs := range [][2]error{wrapInput[receipt](t), wrapInput[*receipt](t), wrapInput[[]byte](t), wrapInput[map[string]int](t)} {
		for _, err := range errs {
			wantError(t, err, idem.ErrConfig)
			for _, text := range []string{"WithInputFingerprint", "WithoutFingerprint", "neither changes your keys"} {
				testenv.WantMessage(t, err, text)
			}
		}
	}
	for _, errs := range [][2]error{
		wrapInput[receipt](t, idem.WithInputFingerprint("Amount")), wrapInput[receipt](t, idem.WithoutFingerprint()),
		wrapInput[string](t), wrapInput[orderID](t), wrapInput[int64](t), wrapInput[uint8](t), wrapInput[float64](t),
	} {
		testenv.Must(t, errors.Join(errs[:]...))
	}
}

func TestChoosingAFingerprintKeepsTheKeysOfEarlierCalls(t *testing.T) {
	t.Parallel()
	op, runs := memoryOperation(t, idem.AtLeastOnce), 0
	for _, choice := range []idem.WrapOption{idem.WithoutFingerprint(), idem.WithInputFingerprint()} {
		pay, err := idem.Wrap(op, "pay", idem.KeyOf(func(r receipt) string { return r.ID }), func(context.Context, receipt) (int, error) {
			runs++
			return runs, nil
		}, choice)
		testenv.Must(t, err)
		if got, err := pay(t.Context(), receipt{ID: "7", Amount: 900}); got != 1 || err != nil {
			t.Errorf("got %d, %v; want the result of the first run", got, err)
		}
	}
}
