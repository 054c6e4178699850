package idemconfig_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/idem-go/idem/idemconfig"
)

func TestConfigurationFromTheEnvironmentHoldsNoPassword(t *testing.T) {
	t.Setenv("IDEM_STORE", "postgres://app:hunter2@db/shop")
	t.Setenv("IDEM_PAYMENTS_STORE", "postgres://db/shop?password=hunter2")
	if got := fmt.Sprintf("%+v", idemconfig.FromEnv("payments")); strings.Contains(got, "hunter2") || !strings.Contains(got, "${IDEM_PAYMENTS_STORE}") {
		t.Errorf("got %s, want the variables instead of their values", got)
	}
}
