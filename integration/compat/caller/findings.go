package main

import (
	"context"
	"fmt"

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
}

// recordTypedCopy stores what the command does for {"cents":500} beside a map that holds an int. The
// previous release has no function for that.
func recordTypedCopy(ctx context.Context, p *play) {
	var typed any = map[string]any{"cents": 500}
	header := envelope.AppendHeader(nil, envelope.Value, "json", "", string(value(codec.MessagePack().Append(nil, &typed))))
	key := driver.Key{Scope: p.name, ID: p.key}
	value(engine.Resolve(ctx, p.store, driver.ResolveParams{
		Key: key, Fence: value(engine.Inspect(ctx, p.store, key)).Record.Fence, Action: driver.ResolveCompleted,
		Outcome: envelope.Close(append(header, `{"cents":500}`...)), Retention: driver.RetainForever, Format: engine.RecordFormat,
	}))
}
