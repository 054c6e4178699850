//go:build linux

package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemmemory "github.com/idem-go/idem/drivers/memory"
	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/protocol/steprecord"
)

// fill imports copies of a real payment, one for each millisecond before the given time.
func fill(ctx context.Context, to *store, first, count int, until time.Time) error {
	call, step, err := samplePayment(ctx)
	if err != nil {
		return err
	}
	parts, _ := identity.SplitParts(step.Key.ID)
	stepNames, listedName := parts[len(parts)-1], step.Step.Name

	batch := driver.ImportParams{LikelyNew: true}
	for i := range count {
		at := until.Add(time.Duration(i-count) * time.Millisecond)
		for _, e := range []*driver.Entry{&call, &step} {
			e.ClaimedAt, e.End, e.Fence, e.Generation = at, at, at.UnixMicro(), at.UnixMicro()
			rand.Read(e.Token[:])
		}
		call.Key.ID = fmt.Sprintf("order-%09d", first+i)
		step.Key = steprecord.Key(call.Key, call.Generation, stepNames)
		step.Step = &driver.StepOf{Key: call.Key, Generation: call.Generation, Name: listedName}
		if batch.Entries = append(batch.Entries, call, step); len(batch.Entries) == 4000 || i == count-1 {
			if err := to.Import(ctx, batch); err != nil {
				return err
			}
			batch.Entries = nil
		}
	}
	return nil
}

// samplePayment returns the records of an UntilDone call whose step has a lookup.
func samplePayment(ctx context.Context) (call, step driver.Entry, _ error) {
	memory, err := idemmemory.New()
	if err != nil {
		return call, step, err
	}
	op, err := idem.New(alias, memory, idem.AtLeastOnce, idem.WithRetention(idem.RetainForever))
	if err != nil {
		return call, step, err
	}
	charge, err := idem.Wrap(op, "charge", idem.KeyOf(func(id string) string { return id }), func(ctx context.Context, _ string) (string, error) {
		return idem.StepWithLookup(ctx, "charge", idem.Provider{KeyPurpose: "cards", Deduplicates: true, SearchLag: time.Hour},
			func(context.Context, string) (string, error) { return strings.Repeat("receipt ", 12), nil },
			func(context.Context, string) (string, bool, error) { return "", false, nil })
	}, idem.UntilDone(), idem.WithInputFingerprint())
	if err == nil {
		_, err = charge(ctx, "order")
	}
	if err != nil {
		return call, step, err
	}
	err = memory.Export(ctx, driver.ExportParams{KeySpace: alias, Yield: func(e driver.Entry) error {
		if e.Step != nil {
			step = e
		} else {
			call = e
		}
		return nil
	}})
	return call, step, err
}
