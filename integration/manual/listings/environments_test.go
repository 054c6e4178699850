package listings_test

import (
	"context"
	"path/filepath"
	"regexp"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/idemconfig"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/forgetful"
	"github.com/idem-go/idem/internal/testenv/stores"
	_ "github.com/idem-go/idem/stores/sqlite"
)

func paymentsIn(environment string, store driver.Driver) (*idem.Operation, error) {
	keySpaces := map[string]string{"production": "payments", "staging": "payments-staging"}
	payments, err := idem.New("payments", store, idem.AtLeastOnce,
		idem.WithKeySpace(keySpaces[environment]),
		idem.WithRetention(idem.RetainForever), idem.WithRerunWindow(23*time.Hour))
	return payments, err
}

// providerKeyOf returns the key that the operation sends for order 7.
func providerKeyOf(t *testing.T, op *idem.Operation) string {
	t.Helper()
	key, err := idem.Execute(t.Context(), "order-7", func(ctx context.Context) (string, error) {
		attempt, _ := idem.FromContext(ctx)
		return attempt.StepKey("charge"), nil
	}, idem.On(op))
	testenv.Must(t, err)
	return key
}

func TestOnlyProductionSendsTheDefaultProviderKeys(t *testing.T) {
	t.Parallel()
	wantListings(t, "configure-environments.md", "environments_test.go", "keySpaces")
	byDefault := providerKeyOf(t, stores.Operation(t, "payments", stores.Memory(t), idem.AtLeastOnce))
	for environment, want := range map[string]bool{"production": true, "staging": false} {
		payments, err := paymentsIn(environment, stores.Memory(t))
		testenv.Must(t, err)
		if got := providerKeyOf(t, payments) == byDefault; got != want {
			t.Errorf("%s sends the default key: %t, want %t", environment, got, want)
		}
	}
	wantError(t, testenv.ErrorOf(paymentsIn("prod", stores.Memory(t))), idem.ErrConfig)
}

func TestStagingLeavesPendingPaymentsInACopyOfProductionAlone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, runs := stores.Memory(t), map[string]int{}
		start := func(environment string) (*idem.Operation, func(context.Context, string) (bool, error)) {
			payments, err := paymentsIn(environment, store)
			testenv.Must(t, err)
			pay, err := idem.Wrap(payments, "charge", idem.KeyOf(func(id string) string { return id }),
				func(context.Context, string) (bool, error) {
					runs[environment]++
					return false, forgetful.ErrTimeout
				}, idem.UntilDone())
			testenv.Must(t, err)
			return payments, pay
		}
		production, pay := start("production")
		wantError(t, testenv.ErrorOf(pay(t.Context(), "order-7")), idem.ErrPending)

		time.Sleep(time.Hour)
		staging, _ := start("staging")
		testenv.Must(t, staging.ResumeOnce(t.Context()))
		testenv.Must(t, production.ResumeOnce(t.Context()))
		if runs["staging"] != 0 || runs["production"] != 2 {
			t.Errorf("got the runs %v, want only production's two", runs)
		}
	})
}

func TestGuidesVariablesConfigureStaging(t *testing.T) {
	wantListings(t, "configure-environments.md", "environments_test.go", "idemconfig.Open(")
	for _, variable := range regexp.MustCompile(`(?m)^(IDEM_\w+)=(.*)$`).FindAllStringSubmatch(readGuide(t, "configure-environments.md"), -1) {
		t.Setenv(variable[1], variable[2])
	}
	t.Setenv("IDEM_STORE", "sqlite:"+filepath.Join(t.TempDir(), "idem.db"))
	ctx := t.Context()

	registry, err := idemconfig.Open(ctx, idemconfig.FromEnv("payments"),
		idemconfig.WithOperation("payments", idem.ReplayableSentinel("declined", ErrDeclined)))
	testenv.Must(t, err)
	payments, err := registry.Operation("payments")
	testenv.Must(t, err)

	staging, err := paymentsIn("staging", stores.Memory(t))
	testenv.Must(t, err)
	if got, want := providerKeyOf(t, payments), providerKeyOf(t, staging); got != want {
		t.Errorf("got the provider key %s, want staging's, which is %s", got, want)
	}
	testenv.Must(t, registry.Close(ctx))
}
