package engine

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine/request"
	"github.com/idem-go/idem/internal/identity"
	"github.com/idem-go/idem/internal/outcome/envelope"
)

// Note is what the store keeps about a call of Later beside its record: the error of its last run, or the input of a dead
// letter. A record has room for only one input or outcome, so a note is the outcome of a record of its own. That works with
// every driver, and versions that know no notes leave it alone until it expires.
type Note struct {
	Fence int64 // of the run that has failed

	Failure []byte        // the stored form of the error; empty for a dead letter, whose outcome has it
	Pause   time.Duration // how long Resume waits after that run
	Input   []byte        // of a dead letter, with the bytes that the call had

	WrittenAt time.Time // by the store's clock; only [ReadNote] sets it
}

// NoteLife is how long the error of a waiting call is kept if nobody runs the call again.
const NoteLife = 30 * 24 * time.Hour

// noteName is the name in the envelope of a note. Another layout of the payload needs another name.
const noteName = "note of a call, version 1"

// NoteKey returns the key of the note of a call. It has the form of the key of a step, so no list shows it. No step has
// the generation 0.
func NoteKey(call driver.Key) driver.Key {
	id := identity.JoinParts(call.ID, "000000000000000", identity.JoinParts(identity.LaterScope))
	return driver.Key{Scope: identity.JoinScope(call.Scope, ""), ID: identity.Shorten(id)}
}

// encode returns an envelope whose text is the failure. Its payload is two varints, followed by the input.
func (n *Note) encode() []byte {
	data := envelope.AppendHeader(nil, envelope.Value, "", noteName, string(n.Failure))
	for _, number := range []int64{n.Fence, int64(n.Pause)} {
		data = binary.AppendVarint(data, number)
	}
	return envelope.Close(append(data, n.Input...))
}

// decodeNote returns false if the bytes are not those of a note.
func decodeNote(stored []byte) (Note, bool) {
	data, err := envelope.Open(stored)
	if err != nil {
		return Note{}, false
	}
	o, err := envelope.Parse(data)
	if err != nil || o.Name != noteName {
		return Note{}, false
	}

	n := Note{Failure: []byte(o.Text), Input: o.Payload}
	for _, number := range []*int64{&n.Fence, (*int64)(&n.Pause)} {
		value, size := binary.Varint(n.Input)
		if size <= 0 {
			return Note{}, false
		}
		*number = value
		n.Input = n.Input[size:]
	}
	return n, true
}

// ReadNote returns the note of a call, or the zero Note if this generation of the call has none.
func ReadNote(ctx context.Context, d driver.Driver, call *driver.Record) (Note, error) {
	res, err := Inspect(ctx, d, NoteKey(call.Key))
	n, ok := decodeNote(res.Record.Outcome)
	if !ok || n.Fence < call.Generation {
		return Note{}, err
	}
	n.WrittenAt = res.Record.CompletedAt
	return n, nil
}

// DeleteNote deletes the note of a call, if it has one and the driver can delete records.
func DeleteNote(ctx context.Context, d driver.Driver, call driver.Key) error {
	key := NoteKey(call)
	res, err := Inspect(ctx, d, key)
	if err == nil && res.Found {
		_, err = Resolve(ctx, d, driver.ResolveParams{Key: key, Fence: res.Record.Fence, Action: driver.ResolveForget, Format: RecordFormat})
	}
	if errors.Is(err, errors.ErrUnsupported) {
		return nil
	}
	return err
}

// WriteNote stores the note of a call for the given time. It replaces the note of an earlier run. It never replaces that
// of a later run, nor the input that the same run has kept. It stores nothing about a call that has ended or was
// forgotten while its run was frozen, because nobody would delete that.
func (e *Engine) WriteNote(ctx context.Context, call driver.Key, n *Note, life time.Duration) error {
	claim := driver.ClaimParams{
		Key: NoteKey(call), Token: newToken(), Owner: scheduling, Lease: briefLease, OnLapse: driver.TakeOver,
		Guarantee: driver.AtLeastOnce, Retention: min(life, century), Format: RecordFormat,
	}
	write := func(ctx context.Context, n *Note) (struct{}, error) {
		seen, err := Inspect(ctx, e.given, call)
		if err != nil || hasEnded(&seen, n.Fence) {
			return struct{}{}, err
		}
		return struct{}{}, e.writeNote(ctx, claim, n, life)
	}
	_, err := request.Send(driver.HideTransactions(ctx), nil, request.Background, write, n, nil) // a snapshot may lack the call
	return err
}

// hasEnded reports whether the generation of the run with the given fence has an outcome, or is gone.
func hasEnded(seen *driver.InspectResult, fence int64) bool {
	r := &seen.Record
	return !seen.Found || r.Generation > fence || r.State == driver.StateCompleted || r.State == driver.StateExpired
}

func (e *Engine) writeNote(ctx context.Context, claim driver.ClaimParams, n *Note, life time.Duration) error {
	res, err := e.driver.Claim(ctx, claim)
	switch {
	case err != nil:
		return err
	case res.Decision == driver.DecisionClaimed:
		_, err = e.driver.Complete(ctx, driver.CompleteParams{
			Key: claim.Key, Token: claim.Token, To: driver.StateCompleted, Outcome: n.encode(), Retention: life, Format: RecordFormat,
		})
		return err
	case res.Decision != driver.DecisionCompleted:
		return errNoteBusy
	}

	if before, ok := decodeNote(res.Outcome); ok && (before.Fence > n.Fence || before.Fence == n.Fence && len(n.Input) == 0 && len(before.Input) > 0) {
		return nil
	}
	replaced, err := Resolve(ctx, e.given, driver.ResolveParams{
		Key: claim.Key, Fence: res.Fence, From: driver.StateCompleted, Action: driver.ResolveCompleted,
		Outcome: n.encode(), Retention: life, Format: RecordFormat,
	})
	if err == nil && !replaced.Applied {
		return errNoteBusy
	}
	return err
}

var errNoteBusy = errors.New("another run is writing about the same call")

// KeepsNotes reports whether the driver can do all that [Engine.WriteNote] needs.
func (e *Engine) KeepsNotes() bool {
	_, inspects := driver.As[driver.Inspector](e.given)
	_, resolves := driver.As[driver.Resolver](e.given)
	return inspects && resolves && e.caps.Features.Has(driver.FeatureCorrect)
}

// keepDeadLetter stores the input of a call whose failure is about to replace it. It returns false if the call must stay
// unfinished, because its record has the only copy.
func (e *Engine) keepDeadLetter(ctx context.Context, c *Call, granted *driver.ClaimResult, retention time.Duration) bool {
	life := retention
	if life != driver.RetainForever {
		life = Sum(life, c.Settings.LeaseTTL) // the retention of the failure begins a little later
	}
	err := e.WriteNote(ctx, c.Key, &Note{Fence: granted.Fence, Input: granted.Input}, life)
	if err != nil {
		err = fmt.Errorf("the input of the dead letter could not be kept, so the call will run again: %w", err)
		c.Task.Notify(ctx, Notice{Kind: NoticeNotRecorded, Fence: granted.Fence, Attempt: granted.Attempt, Err: err})
	}
	return err == nil
}
