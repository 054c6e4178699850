package level_test

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/level"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestRefusalListsExactlyWhatIsMissing(t *testing.T) {
	t.Parallel()
	partName := regexp.MustCompile(`driver\.(` + strings.Join(allParts, "|") + `)\b`)
	for _, missing := range partialDrivers() {
		var listed []string
		for _, match := range partName.FindAllStringSubmatch(level.Of(without(spy.New(t), missing)).Require(level.Complete).Error(), -1) {
			listed = append(listed, match[1])
		}
		if !slices.Equal(slices.Sorted(slices.Values(listed)), slices.Sorted(slices.Values(missing))) {
			t.Errorf("the error lists %v, want %v", listed, missing)
		}
	}
}

func TestCompleteDriverDeclaresWhatTheMemoryStoreDoes(t *testing.T) {
	t.Parallel()
	var all driver.Features
	for _, f := range features {
		all |= f
	}
	if declared := stores.Memory(t).Capabilities().Features; declared != all {
		t.Errorf("the memory store has the features %b, want %b; add the new one to package level", declared, all)
	}
}

type opaque struct{ driver.Driver }

func TestRefusalNamesTheWrapperThatLacksUnwrap(t *testing.T) {
	t.Parallel()
	for _, d := range []driver.Driver{opaque{stores.Memory(t)}, layer{opaque{layer{stores.Memory(t)}}}, opaque{without(spy.New(t), []string{"FeatureDueAt"})}} {
		_, err := idem.New("payments", d, idem.AtLeastOnce, idem.WithRerunWindow(time.Hour))
		testenv.WantMessage(t, err, "level_test.opaque", "Unwrap() driver.Driver")
	}
	if err := level.Of(without(spy.New(t), []string{"FeatureDueAt"})).Require(level.Complete); strings.Contains(err.Error(), "Unwrap") {
		t.Errorf("got %q, but Unwrap adds no feature", err)
	}
}

func TestRefusalNamesEveryOptionAtOnce(t *testing.T) {
	t.Parallel()
	_, err := idem.New("payments", without(spy.New(t), []string{"Inspector", "FeatureTombstone"}), idem.AtMostOnce,
		idem.WithTombstone(time.Hour), idem.WithFirstFormat(true))
	testenv.WantMessage(t, err, "WithTombstone", "driver.FeatureTombstone", "WithFirstFormat", "driver.Inspector")
}

func TestWhatOnlyACallAsksForIsRefusedBeforeAnyEffect(t *testing.T) {
	t.Parallel()
	store := spy.New(t)
	op := stores.Operation(t, "payments", opaque{store}, idem.AtLeastOnce)
	send := func(context.Context, string) (bool, error) {
		t.Error("the request was sent")
		return true, nil
	}

	err := idem.Do(t.Context(), order, func(ctx context.Context) error { return testenv.ErrorOf(send(ctx, "")) },
		idem.On(op), idem.WithRerunWindow(time.Hour))
	if !errors.Is(err, idem.ErrConfig) || store.Claims.Load() != 0 {
		t.Errorf("a call with a rerun window returned %v after %d claims, want ErrConfig before any", err, store.Claims.Load())
	}

	err = idem.Do(t.Context(), order, func(ctx context.Context) error {
		find := func(context.Context, string) (bool, bool, error) { return false, false, nil }
		return testenv.ErrorOf(idem.StepWithLookup(ctx, "charge", idem.Provider{KeyPurpose: "provider", SearchLag: time.Minute}, send, find))
	}, idem.On(op))
	if !errors.Is(err, idem.ErrConfig) {
		t.Errorf("a step with a lookup returned %v, want ErrConfig", err)
	}
}

func TestKeyIsForgottenWithOnlyAnInspectorAndAResolver(t *testing.T) {
	t.Parallel()
	op := stores.Operation(t, "payments", without(spy.New(t), slices.Concat([]string{"Lister"}, allParts[3:7], allParts[9:])), idem.AtMostOnce)
	runs := 0
	for range 2 {
		testenv.Must(t, op.Forget(t.Context(), order, idem.WithScope("pay")))
		testenv.Must(t, idem.Do(t.Context(), order, func(context.Context) error { runs++; return nil }, idem.On(op), idem.WithScope("pay")))
	}
	if runs != 2 {
		t.Errorf("got %d runs, want 2", runs)
	}
}

func TestOperationReturnsTheDriverThatItWasGiven(t *testing.T) {
	t.Parallel()
	d := opaque{stores.Memory(t)}
	if got := stores.Operation(t, "payments", d, idem.AtLeastOnce).Driver(); got != d {
		t.Errorf("got a %T, want the wrapper", got)
	}
}

// During a rotation, only a read keeps a different request from receiving an unfinished call's steps.
func TestRotatedSecretIsRefusedWithoutAnInspector(t *testing.T) {
	t.Parallel()
	current, former := []byte("the current secret"), []byte("the former secret")
	basic := without(spy.New(t), []string{"Inspector"})
	testenv.Must(t, testenv.ErrorOf(idem.New("payments", basic, idem.AtLeastOnce, idem.WithFingerprintKey(former))))
	_, err := idem.New("payments", basic, idem.AtLeastOnce, idem.WithFingerprintKey(current, former))
	testenv.WantMessage(t, err, "WithFingerprintKey", "driver.Inspector")
}
