package apitest_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemhttp"
)

func TestAdviceToAddAScopeWarnsThatStoredKeysChange(t *testing.T) {
	t.Parallel()
	strict := memoryOperation(t, idem.AtLeastOnce)
	nothing := func(context.Context) error { return nil }

	var log testenv.Log
	_, err := idemhttp.New(lenientOperation(t, idem.AtLeastOnce), idemhttp.WithLogger(log.Logger()))
	testenv.Must(t, err)
	_, noPrincipal := idemhttp.New(strict)

	sharedKey := idem.Do(t.Context(), "outer", func(ctx context.Context) error {
		return idem.Do(ctx, "inner", nothing, idem.On(strict))
	}, idem.On(strict), idem.WithScope("ann"))

	_, resumableWithOuterScope := idem.Wrap(strict, "pay", idem.KeyOf(strings.Clone),
		func(context.Context, string) (int, error) { return 0, nil }, idem.Resumable(), idem.WithOuterScope())

	for situation, advice := range map[string]any{
		"a middleware without a principal":        log.Lines("no principal"),
		"a strict middleware without a principal": noPrincipal,
		"a nested call without a scope":           sharedKey,
		"no scope to inherit":                     idem.Do(t.Context(), "k", nothing, idem.On(strict), idem.WithOuterScope()),
		"a resumable function with outer scopes":  resumableWithOuterScope,
	} {
		if text := fmt.Sprint(advice); !strings.Contains(text, "run again") || !strings.Contains(text, ".md#") {
			t.Errorf("%s: got %q, want it to warn that earlier calls run again, and to link to the remedy", situation, text)
		}
	}
}
