// These tests cover replays of outcomes that another program, or another version of this one,
// stored.

package coding_test

import (
	"context"
	"errors"
	"io"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/format/outcome"
	"github.com/idem-go/idem/internal/format/outcome/envelope"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// editedOutcomes replaces each outcome on its way to the store, as if another program had written
// it.
type editedOutcomes struct {
	driver.Driver

	outcome []byte
}

func (d *editedOutcomes) Complete(ctx context.Context, p driver.CompleteParams) (driver.CompleteResult, error) {
	p.Outcome = d.outcome
	return d.Driver.Complete(ctx, p)
}

func TestOutcomeOfAnUnknownKindIsNotTakenForASuccess(t *testing.T) {
	t.Parallel()
	const unknownKind = 100
	store := &editedOutcomes{stores.Memory(t), envelope.Close(envelope.AppendHeader(nil, unknownKind, "", "", ""))}
	op := operationOn(t, store, idem.AtLeastOnce)
	testenv.Must(t, idem.Do(t.Context(), "k", nothing, idem.On(op)))
	wantError(t, idem.Do(t.Context(), "k", nothing, idem.On(op)), idem.ErrUnreadable)
}

func TestResultThatDecodesOnlyInPartIsNotReturned(t *testing.T) {
	t.Parallel()
	type before struct{ ID, Total string }
	type after struct {
		ID    string
		Total int
	}
	got, err := reread[after](t, before{"ch_1", "five"}, named[before](), named[after]())
	if !errors.Is(err, idem.ErrUnreadable) || got != (after{}) {
		t.Errorf("got %+v, %v, want ErrUnreadable and no result", got, err)
	}
}

func TestEveryTypeKeepsItsFixedName(t *testing.T) {
	t.Parallel()
	type renamedReceipt receipt
	type command struct{ Cents int }
	other := idem.WithTypeName[command]("command")
	got, err := reread[renamedReceipt](t, receipt{Amount: 500}, named[receipt](), append(named[renamedReceipt](), other))
	if err != nil || got.Amount != 500 {
		t.Errorf("got %+v, %v, want the stored amount", got, err)
	}
}

// renamedCodec is a codec that idem doesn't know.
type renamedCodec struct {
	codec.Codec

	name string
}

func (c renamedCodec) Name() string { return c.name }

func TestCodecOfOneCallDoesNotApplyToTheNext(t *testing.T) {
	t.Parallel()
	store, pay := stores.Memory(t), new(charge)
	op := operationOn(t, store, idem.AtLeastOnce)
	testenv.Must(t, testenv.ErrorOf(idem.Execute(t.Context(), "custom", pay.Run, idem.On(op), idem.WithCodec(renamedCodec{codec.JSON(), "custom"}))))
	testenv.Must(t, testenv.ErrorOf(idem.Execute(t.Context(), "usual", pay.Run, idem.On(op))))

	restarted := operationOn(t, store, idem.AtLeastOnce)
	testenv.Must(t, testenv.ErrorOf(idem.Execute(t.Context(), "usual", pay.Run, idem.On(restarted))))
	_, err := idem.Execute(t.Context(), "custom", pay.Run, idem.On(restarted))
	wantError(t, err, idem.ErrUnreadable)
	testenv.WantMessage(t, err, "add it to WithCodec")
}

func TestFailureIsReplayedAsTextIfItsCodecIsUnknown(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtLeastOnce, idem.ReplayableSentinel("frozen", errFrozen))
	_ = idem.Do(t.Context(), "k", endsWith(errFrozen), idem.On(op), idem.WithCodec(renamedCodec{codec.JSON(), "custom"}))

	var replayed *idem.ReplayedError
	if err := idem.Do(t.Context(), "k", nothing, idem.On(op)); !errors.As(err, &replayed) || replayed.Err != nil {
		t.Errorf("got %#v, want only the text of the failure", err)
	}
}

func TestAdapterOfAScopeConvertsWhatOperatorsRecord(t *testing.T) {
	t.Parallel()
	toReceipt := func(_ any, failure error) (any, error) {
		if failure != nil {
			return receipt{ID: "declined"}, nil //nolint:nilerr // the failure becomes a result
		}
		return nil, io.EOF
	}
	for name, row := range map[string]struct {
		stored  []byte
		wantID  string
		wantErr error
	}{
		"failure":           {outcome.FailureFromOperator("declined"), "declined", nil},
		"unsuitable result": {outcome.FromOperator([]byte(`{"ID":"ch_1"}`)), "", idem.ErrUnreadable},
	} {
		op := operationOn(t, &editedOutcomes{stores.Memory(t), row.stored}, idem.AtLeastOnce)
		testenv.Must(t, idem.AdaptOutcomes(op, "route", func(any, error) (any, error) { return receipt{ID: "replaced"}, nil }))
		testenv.Must(t, idem.AdaptOutcomes(op, "route", toReceipt))
		pay := func() (receipt, error) {
			return idem.Execute(t.Context(), "k", new(charge).Run, idem.On(op), idem.WithScope("route"))
		}
		testenv.Must(t, testenv.ErrorOf(pay()))
		if got, err := pay(); got.ID != row.wantID || !errors.Is(err, row.wantErr) {
			t.Errorf("%s: got %+v, %v, want %q, %v", name, got, err, row.wantID, row.wantErr)
		}
	}
}
