package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/format/outcome/envelope"
)

// ofFindings has the scenarios for what an operator's finding leaves in a call's own record.
var ofFindings = map[string]scenario{
	"released hold": func(ctx context.Context, p *play) string {
		op := p.operation(idem.AtLeastOnce, limitReruns...)
		if p.first {
			answer := p.retryLate(ctx, p.charge)
			check(op.Resolve(ctx, p.key, idem.NotRun()))
			return answer
		}
		return describe(idem.Execute(ctx, p.key, func(context.Context) (string, error) { return "ran once more", nil }, idem.On(op)))
	},

	"typed copy": func(ctx context.Context, p *play) string {
		op := p.operation(idem.AtMostOnce)
		got, err := idem.Execute(ctx, p.key, func(ctx context.Context) (map[string]any, error) {
			value(p.charge(ctx))
			return nil, context.DeadlineExceeded
		}, idem.On(op))
		if p.first {
			recordTypedCopy(ctx, p)
		}
		return describe(fmt.Sprintf("%T %[1]v", got["cents"]), err)
	},

	"declines from an operator": func(ctx context.Context, p *play) string {
		op := p.operation(idem.AtMostOnce, idem.ReplayableSentinel("refused", errRefused), idem.Replayable[*closedAccountError]("closed"))
		if p.first {
			value(p.charge(ctx))
		}
		var answers []string
		for _, decline := range [][2]string{{"refused", ""}, {"closed", `{"Bank":"ACME"}`}} {
			name, fields := decline[0], decline[1]
			err := idem.Do(ctx, name, func(context.Context) error { return context.DeadlineExceeded }, idem.On(op))
			if p.first {
				recordOutcome(ctx, p, name, declineFromOperator(name, fields))
			}
			closed, _ := errors.AsType[*closedAccountError](err)
			answers = append(answers, fmt.Sprintf("%v, refused: %v, closed: %v", err, errors.Is(err, errRefused), closed))
		}
		return strings.Join(answers, "; ")
	},
}

type closedAccountError struct{ Bank string }

func (e *closedAccountError) Error() string { return "at " + e.Bank }

// declineFromOperator returns what the command stores for --error and --error-json. The previous release
// has no function for that.
func declineFromOperator(name, fields string) []byte {
	entries := []string{" ", fields}
	if fields == "" {
		entries = append(entries, name, "")
	}
	data := envelope.AppendHeader(nil, envelope.Failure, "json", name, "no")
	for _, part := range entries {
		data = append(binary.AppendUvarint(data, uint64(len(part))), part...)
	}
	return envelope.Close(data)
}

// recordTypedCopy stores what the command does for {"cents":500} beside a map that holds an int. The
// previous release has no function for that.
func recordTypedCopy(ctx context.Context, p *play) {
	var typed any = map[string]any{"cents": 500}
	header := envelope.AppendHeader(nil, envelope.Value, "json", "", string(value(codec.MessagePack().Append(nil, &typed))))
	recordOutcome(ctx, p, p.key, envelope.Close(append(header, `{"cents":500}`...)))
}

func recordOutcome(ctx context.Context, p *play, id string, stored []byte) {
	key := driver.Key{Scope: p.name, ID: id}
	value(engine.Resolve(ctx, p.store, driver.ResolveParams{
		Key: key, Fence: value(engine.Inspect(ctx, p.store, key)).Record.Fence, Action: driver.ResolveCompleted,
		Outcome: stored, Retention: driver.RetainForever, Format: engine.RecordFormat,
	}))
}
