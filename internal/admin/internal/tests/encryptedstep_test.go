package tests_test

import (
	"bytes"
	"context"
	"errors"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec/aead"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestPlaintextResultOfAnEncryptedStepNeedsAnOverride(t *testing.T) {
	t.Parallel()
	ring, err := aead.New(aead.Key{ID: "1", Secret: bytes.Repeat([]byte{7}, 32)})
	testenv.Must(t, err)
	d, s := memory(t)
	op := stores.Operation(t, "payouts", d, idem.AtLeastOnce, idem.WithTransforms(ring), idem.WithFailurePolicy(idem.PolicyHold))
	for key, failure := range map[string]error{"paid": nil, "stopped": context.DeadlineExceeded} {
		_ = idem.Do(t.Context(), key, func(ctx context.Context) error {
			return testenv.ErrorOf(idem.Step(ctx, "pay", func(context.Context) (string, error) { return "po_1", failure }))
		}, idem.On(op))
	}

	r, err := s.Show(t.Context(), admin.KeyOf(admin.Name{Operation: "payouts", Key: "stopped"}))
	testenv.Must(t, err)
	finding, err := admin.FoundStepSuccess("pay", []byte(`"po_2"`))
	testenv.Must(t, err)
	if _, err := s.CheckStep(t.Context(), &r, finding); !errors.Is(err, admin.ErrDoubtful) {
		t.Errorf("got %v, want a doubt", err)
	}
	finding.Unchecked = true
	testenv.Must(t, testenv.ErrorOf(s.CheckStep(t.Context(), &r, finding)))
}
