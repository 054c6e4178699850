package core

import (
	"errors"
	"fmt"

	"github.com/idem-go/idem/internal/base/ratelog"
	"github.com/idem-go/idem/internal/driverkit/traits"
	"github.com/idem-go/idem/internal/engine/admission"
)

const (
	// slowRepliesPerLease keeps replies fast enough for renewals. The lease is renewed with two
	// thirds of it left, and a surge can briefly make replies several times slower than the gate
	// intends.
	slowRepliesPerLease = 10

	// maxShedAfter applies however long the lease is, because slower requests would time out and be
	// resent.
	maxShedAfter = DefaultLeaseTTL / slowRepliesPerLease
)

func (op *Operation) startShedding() {
	if op.ShedAfter == 0 || op.Caps.Ephemeral {
		return
	}

	var logged ratelog.Limit
	gate := admission.New(admission.Config{
		Slow:   op.ShedAfter,
		OnWait: traits.Of(op.Driver).ExpectCrowd,
		OnRefusal: func() {
			const (
				message = "idem: store is overloaded or not responding, so WithLoadShedding is refusing calls"
				hint    = "if this continues, check the store's health and capacity; see " +
					"https://github.com/idem-go/idem/blob/main/docs/reference/store-failures.md#if-calls-are-refused"
			)
			if logged.Allow(message, func(int) {}) { // once in each period
				op.Logger().Warn(message, "operation", string(op.Alias), "hint", hint)
			}
		},
	})
	op.Engine.UseGate(gate)
	op.StepEngine.UseGate(gate)
}

func (op *Operation) checkShedding(cfg *Config) error {
	switch {
	case op.ShedAfter == 0:
		return nil
	case cfg.FailOpen:
		return errors.New("WithLoadShedding refuses calls while the store is slow, whereas WithFailOpen runs them unprotected; remove one of them")
	case op.ShedAfter > maxShedAfter:
		return fmt.Errorf("WithLoadShedding(%v) would let the store's requests time out; use at most %v", op.ShedAfter,
			min(maxShedAfter, cfg.LeaseTTL/slowRepliesPerLease))
	case op.ShedAfter > cfg.LeaseTTL/slowRepliesPerLease:
		return fmt.Errorf("WithLoadShedding(%v) would let the store respond too slowly for a lease of %v; use at most %v, or a lease of at least %v",
			op.ShedAfter, cfg.LeaseTTL, cfg.LeaseTTL/slowRepliesPerLease, op.ShedAfter*slowRepliesPerLease)
	}
	return nil
}
