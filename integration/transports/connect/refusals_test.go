package connect_test

import (
	"context"
	"errors"
	"testing"

	"github.com/idem-go/idem"
)

func TestInterceptorThatHasNotDecidedAboutItsPrincipalIsRefused(t *testing.T) {
	t.Parallel()
	for name, v := range versions {
		procedures := map[string]*idem.Operation{unary: operation(t, idem.AtLeastOnce), other: operation(t, idem.AtLeastOnce)}
		_, err := v.protect(procedures, nil)
		wantConfigError(t, err, name+".WithPrincipal", name+".WithoutPrincipal")
		if _, err := v.protect(procedures, nil, withoutPrincipal); err != nil {
			t.Error(err)
		}
	}
}

func TestRequestWithARandomKeyIsRefused(t *testing.T) {
	t.Parallel()
	eachVersion(t, func(t *testing.T, v version) {
		t.Helper()
		bank := serve(t, v, operation(t, idem.AtLeastOnce))
		payments := operation(t, idem.AtLeastOnce, idem.WithLogger(quiet))
		pay := func(purpose string) error {
			return idem.Do(t.Context(), "order-7", func(ctx context.Context) error {
				return bank.client(withInterceptor)(idem.ContextWithPurpose(ctx, purpose), unary, nil, request("500")).err
			}, idem.On(payments))
		}

		if err := pay(""); !errors.Is(err, idem.ErrConfig) || bank.runs.Load() != 0 {
			t.Errorf("got %v after %d charges, want ErrConfig and none", err, bank.runs.Load())
		}
		if err := pay("charge"); err != nil || bank.runs.Load() != 1 {
			t.Errorf("the corrected program: got %v after %d charges, want one", err, bank.runs.Load())
		}
	})
}
