package idem

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/bridge"
	"github.com/idem-go/idem/internal/outcome/envelope"
	"github.com/idem-go/idem/internal/ratelog"
)

func init() { //nolint:gochecknoinits // the only way to reach the transports without an exported name
	bridge.Of = func(op any) bridge.Operation { return bridged{op.(*Operation)} } //nolint:forcetypeassert,reassign // see bridge.Of
}

// bridged implements [bridge.Operation].
type bridged struct{ op *Operation }

// Logger implements [bridge.Operation].
func (b bridged) Logger() *slog.Logger { return b.op.log() }

// Notify implements [bridge.Operation].
func (b bridged) Notify(ctx context.Context, k uint8, about bridge.Call, reason error) {
	b.notify(ctx, NoticeKind(k), about, reason)
}

// notify sends a notice, and logs it with further attributes.
func (b bridged) notify(ctx context.Context, kind NoticeKind, about bridge.Call, reason error, more ...slog.Attr) {
	op := b.op
	info := Info{Operation: op.alias, Guarantee: op.guarantee, Key: about.Key, Fence: about.Fence, Attempt: about.Attempt}
	op.sendNotice(ctx, op.defaults.observer, Notice{Kind: kind, Info: info, Err: reason})

	subject := "" // each message that is dropped gets a line
	if kind == NoticeRepeatedFailure {
		subject = JoinKey(about.Name, about.Key)
	}
	operation := slog.String("operation", string(op.alias))
	sumUp := func(omitted int) {
		op.log().Warn("idem: "+kind.String()+": there were too many to log each", operation, slog.Int("omitted", omitted))
	}
	if b.logLimit(kind).Allow(subject, sumUp) {
		op.log().LogAttrs(ctx, slog.LevelWarn, "idem: "+kind.String(), append([]slog.Attr{
			operation, slog.String("handler", about.Name), slog.String("key", quoteShort(about.Key)), slog.String("error", reason.Error()),
		}, more...)...)
	}
}

// logLimit returns the limit for the notices of one kind, so that a flood of one kind does not hide another.
func (b bridged) logLimit(kind NoticeKind) *ratelog.Limit {
	limit, _ := b.op.reported.LoadOrStore(kind, new(ratelog.Limit))
	return limit.(*ratelog.Limit) //nolint:forcetypeassert // nothing else is stored under a kind
}

// Abandon implements [bridge.Operation].
func (bridged) Abandon(ctx context.Context) {
	if a, ok := FromContext(ctx); ok {
		_ = a.run.Abandon() // fails only after the run
	}
}

// Backlogs implements [bridge.Operation].
func (b bridged) Backlogs(ctx context.Context) (all []bridge.Backlog, err error) {
	for _, f := range b.op.resumables.list() {
		if !f.Scheduled {
			continue
		}
		store, ok := driver.As[driver.Resumer](b.op.driver)
		if !ok || !b.op.caps.Features.Has(driver.FeatureCount) {
			return nil, fmt.Errorf("the driver %s lacks driver.FeatureCount: %w", b.op.caps.Name, errors.ErrUnsupported)
		}
		res, err := store.Unfinished(ctx, driver.UnfinishedParams{Scope: f.Scope, Limit: 1, Count: true})
		if err != nil {
			return all, err
		}
		all = append(all, bridge.Backlog{Name: f.Name, Calls: res.Total, Oldest: res.Oldest})
	}
	return all, nil
}

// EncodeFailure implements [bridge.Operation].
func (b bridged) EncodeFailure(err error) (stored []byte, named bool) {
	stored, _ = b.op.format.Failure(driver.Key{}, b.op.defaults.codec, err, false) // after an error, stored has no details
	return stored, b.decodeFailure(stored).Err != nil
}

// DecodeFailure implements [bridge.Operation].
func (b bridged) DecodeFailure(stored []byte) error { return b.decodeFailure(stored) }

// decodeFailure returns what can be read of a stored failure.
func (b bridged) decodeFailure(stored []byte) *ReplayedError {
	plain, err := b.op.format.Open(driver.Key{}, stored)
	if err != nil {
		return &ReplayedError{}
	}
	o, err := envelope.Parse(plain)
	if err != nil {
		return &ReplayedError{}
	}

	replayed := &ReplayedError{Name: o.Name, Message: o.Text}
	if codec, ok := b.op.defaults.reader(o.Codec); ok {
		replayed.Err = b.op.format.DecodeErrors(codec, o.Payload)
	}
	return replayed
}
