package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/engine"
)

var ofWaitingWork = map[string]scenario{"work that waits": workThatWaits}

const month = 30 * 24 * time.Hour

func workThatWaits(ctx context.Context, p *play) string {
	return fmt.Sprintf("%s; %s; %s", deadLetterKeptForAMonth(ctx, p), orderWithANestedCharge(ctx, p), payoutReleasedLate(ctx, p))
}

// chargeIfRepeated stands for an effect besides the one that a scenario's first play counts.
func (p *play) chargeIfRepeated(ctx context.Context) (string, error) {
	if p.first {
		return "done", nil
	}
	return p.charge(ctx)
}

func deadLetterKeptForAMonth(ctx context.Context, p *play) string {
	op := p.operation(idem.AtLeastOnce)
	announce := value(idem.Later(op, "announce", eventID, func(ctx context.Context, _ event) error {
		value(p.chargeIfRepeated(ctx))
		return idem.Permanent(errRefused)
	}, idem.WithInputFingerprint()))
	check(errors.Join(announce(ctx, event{p.key, 700}), op.Drain(ctx)))

	key := admin.KeyOf(admin.Name{Operation: p.name, Scopes: []string{"announce", "idem.Later"}, Key: p.key})
	shown, stored := value(admin.New(p.store, nil).Show(ctx, key)), value(engine.Inspect(ctx, p.store, key))
	return fmt.Sprintf("dead letter: %v, for a month: %v", shown.Call.DeadLetter, stored.Record.LifeLeft > month)
}

// orderWithANestedCharge leaves a failed order whose steps include the copy of a nested outcome, and a
// StepOn's commit record if the store has transactions.
func orderWithANestedCharge(ctx context.Context, p *play) string {
	orders, cards := p.operation(idem.AtLeastOnce, idem.WithRetention(month)), newOperation("cards", p.store, idem.AtLeastOnce)
	var receipt string
	answer := describe(idem.Execute(ctx, p.key, func(ctx context.Context) (_ string, err error) {
		if p.store.Capabilities().Guarantees.Has(idem.ExactlyOnce) {
			value(idem.StepOn(ctx, newOperation("ledger", p.store, idem.ExactlyOnce), "reserve", p.chargeIfRepeated))
		}
		if receipt, err = idem.Execute(ctx, p.key, p.charge, idem.On(cards)); p.first {
			return "", errors.New("the warehouse is down")
		}
		return receipt, err
	}, idem.On(orders)))
	check(orders.Drain(ctx))

	order := value(engine.Inspect(ctx, p.store, admin.KeyOf(admin.Name{Operation: p.name, Key: p.key}))).Record
	keeper, _ := driver.As[driver.StepKeeper](p.store)
	steps := value(keeper.Steps(ctx, driver.StepsParams{Key: order.Key, Generation: order.Generation})).Steps
	return fmt.Sprintf("%s, copied: %v", answer, slices.ContainsFunc(steps, func(s driver.Step) bool { return s.Name == "idem.nested" }))
}

// payoutReleasedLate leaves a released AtMostOnce key that's listed, although the next call may run it.
func payoutReleasedLate(ctx context.Context, p *play) string {
	if p.first {
		const lease = 3 * time.Second
		op := newOperation("payouts", lateReleases{p.store, time.Now().Add(lease)}, idem.AtMostOnce, idem.WithLeaseTTL(lease))
		_ = idem.Do(ctx, p.key, func(ctx context.Context) error {
			attempt, _ := idem.FromContext(ctx)
			return errors.Join(attempt.NoEffect(), errRefused)
		}, idem.On(op))
		return describe("released", op.Drain(ctx))
	}

	op := newOperation("payouts", p.store, idem.AtMostOnce)
	key := admin.KeyOf(admin.Name{Operation: "payouts", Key: p.key})
	marked := value(engine.Inspect(ctx, p.store, key)).Record.Owner != ""
	pay := func(context.Context) (string, error) { return "paid", nil }
	return fmt.Sprintf("marked: %v, %s", marked, describe(idem.Execute(ctx, p.key, pay, idem.On(op))))
}

// lateReleases is a store that no release reaches before a certain time.
type lateReleases struct {
	driver.Driver

	from time.Time
}

func (d lateReleases) Unwrap() driver.Driver { return d.Driver }

func (d lateReleases) Release(ctx context.Context, p driver.ReleaseParams) (driver.ReleaseResult, error) {
	if time.Now().Before(d.from) {
		return failingReleases{}.Release(ctx, p)
	}
	return d.Driver.Release(ctx, p)
}
