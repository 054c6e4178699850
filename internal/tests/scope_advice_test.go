package tests_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/transports/idemhttp"
)

func TestAdviceToAddAScopeWarnsThatStoredKeysChange(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtLeastOnce)
	nothing := func(context.Context) error { return nil }

	_, noPrincipal := idemhttp.New(op)

	sharedKey := idem.Do(t.Context(), "outer", func(ctx context.Context) error {
		return idem.Do(ctx, "inner", nothing, idem.On(op))
	}, idem.On(op), idem.WithScope("ann"))

	_, resumableWithOuterScope := idem.Wrap(op, "pay", idem.KeyOf(strings.Clone),
		func(context.Context, string) (int, error) { return 0, nil }, idem.Resumable(), idem.WithOuterScope())

	for situation, advice := range map[string]any{
		"a middleware without a principal":       noPrincipal,
		"a nested call without a scope":          sharedKey,
		"no scope to inherit":                    idem.Do(t.Context(), "k", nothing, idem.On(op), idem.WithOuterScope()),
		"a resumable function with outer scopes": resumableWithOuterScope,
	} {
		if text := fmt.Sprint(advice); !strings.Contains(text, "run again") || !strings.Contains(text, ".md#") {
			t.Errorf("%s: got %q, want it to warn that earlier calls run again, and to link to the remedy", situation, text)
		}
	}
}

func TestAdviceToScopeANestedCallAlsoNamesTheOptionThatKeepsKeys(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtLeastOnce)
	sharedKey := idem.Do(t.Context(), "outer", func(ctx context.Context) error {
		return idem.Do(ctx, "inner", nothing, idem.On(op))
	}, idem.On(op), idem.WithScope("ann"))
	noOuterScope := idem.Do(t.Context(), "k", nothing, idem.On(op), idem.WithOuterScope())
	_, jobWithOuterScope := idem.Later(op, "publish", keyIsInput, discard, idem.WithOuterScope())

	for _, err := range []error{sharedKey, noOuterScope, jobWithOuterScope} {
		wantRefusal(t, err, "WithUniqueKeys")
	}
}
