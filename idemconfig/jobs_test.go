package idemconfig_test

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/idemconfig"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestLimitOnJobsComesFromAFileOrTheEnvironment(t *testing.T) {
	t.Setenv("IDEM_STORE", "shop")
	t.Setenv("IDEM_BILLING_GUARANTEE", "at-least-once")
	t.Setenv("IDEM_BILLING_CONCURRENT_JOBS", "2")
	var file idemconfig.Config
	testenv.Must(t, json.Unmarshal([]byte(`{"operations": {"billing": {"store": "shop", "guarantee": "at-least-once", "concurrentJobs": 2}}}`), &file))

	for _, config := range []idemconfig.Config{file, idemconfig.FromEnv("billing")} {
		synctest.Test(t, func(t *testing.T) {
			registry, err := idemconfig.Open(t.Context(), config, idemconfig.WithStore("shop", stores.Memory(t)))
			testenv.Must(t, err)
			billing, err := registry.Operation("billing")
			testenv.Must(t, err)
			renew, err := idem.LaterBatch(billing, "renew", idem.KeyOf(strings.Clone), func(context.Context, string) error {
				time.Sleep(time.Second)
				return nil
			})
			testenv.Must(t, err)

			began := time.Now()
			testenv.Must(t, errors.Join(renew(t.Context(), strings.Fields("a b c d e f")), billing.Drain(t.Context())))
			if took := time.Since(began); took != 3*time.Second {
				t.Errorf("six jobs of a second took %v, want 3s", took)
			}
		})
	}

	t.Setenv("IDEM_STORE", "memory:")
	for value, want := range map[string]string{"many": "IDEM_BILLING_CONCURRENT_JOBS must be a whole number", "-1": "must be at least 1"} {
		t.Setenv("IDEM_BILLING_CONCURRENT_JOBS", value)
		_, err := idemconfig.Open(t.Context(), idemconfig.FromEnv("billing"))
		testenv.WantMessage(t, err, want)
	}
}
