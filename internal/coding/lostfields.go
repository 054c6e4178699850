package coding

import (
	"context"
	"fmt"
	"reflect"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/core"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/format/outcome"
)

// EncodeResult returns the stored form of a result. If that lacks part of the value, it warns now,
// because the first duplicate may not arrive until an outage.
func EncodeResult(r *core.Reporter, key driver.Key, t *outcome.Type, value any) (stored []byte, whole bool, err error) {
	stored, whole, loss, err := r.Op.Format.ResultAndLoss(key, t, value)
	if loss.Path != "" {
		r.ReportOnce(context.Background(), engine.NoticeIgnoredField,
			"duplicates receive ErrUnreadable because "+describeLoss(loss, reflect.TypeOf(value)))
	}
	return stored, whole, err
}

const lostFieldsURL = "https://github.com/idem-go/idem/blob/main/docs/how-to/protect-a-function.md#lost-fields"

// describeLoss says what a copy of a value of type t lacks, and how to prevent that.
func describeLoss(loss outcome.Loss, t reflect.Type) string {
	const decodingHint = "make its unmarshaling method accept all that it marshals, including its zero value"
	switch {
	case loss.Panic != nil:
		return fmt.Sprintf("%s cannot decode its own encoding (%v); %s", loss.Path, loss.Panic, decodingHint)
	case loss.Undecodable:
		return loss.Path + " cannot decode its own encoding; " + decodingHint
	case loss.Unexported:
		return fmt.Sprintf("the stored value omits %s; export it, which can change a fingerprint, or if no copy needs it, %s (see %s)",
			loss.Path, AcceptLossHint(t), lostFieldsURL)
	}
	return fmt.Sprintf("the stored value omits %s; copy its data into plain fields, or if no copy needs it, "+
		"tag it or the field that contains it `%s:\"-\"`, or %s (see %s)", loss.Path, loss.Tag, AcceptLossHint(t), lostFieldsURL)
}

// AcceptLossHint tells the program how to accept an incomplete copy of a t.
func AcceptLossHint(t reflect.Type) string {
	return fmt.Sprintf("pass idem.WithUncheckedType[%v]() to idem.New", outcome.BaseType(t))
}

// ReportIgnoredFields sends a notice, once for each, about the parts of a request that aren't compared.
func ReportIgnoredFields(ctx context.Context, r *core.Reporter, ignored []string) {
	for _, text := range ignored {
		r.ReportOnce(ctx, engine.NoticeIgnoredField, text)
	}
}

// logResultTooLarge logs once per operation. It sends no notice, because the success is stored and
// nobody has to be paged, and it skips a program that lowered the limit, which is a way to keep
// results out of the store on purpose.
func logResultTooLarge(r *core.Reporter) {
	if r.Op.Format.MaxResult >= core.DefaultMaxResultSize {
		r.LogOnce(context.Background(), "result too large",
			"the result exceeds WithMaxResultSize or the store's limit, so duplicates receive ErrResultOmitted")
	}
}

func reportOmissions(r *core.Reporter, omissions []outcome.Omission) {
	for _, o := range omissions {
		r.ReportOnce(context.Background(), engine.NoticeIgnoredField, describeOmission(o))
	}
}

func describeOmission(o outcome.Omission) string {
	var reason string
	switch o.Kind {
	case outcome.OmittedField:
		return "the stored value omits " + o.Name + ", so a replayed error differs; see " +
			"https://github.com/idem-go/idem/blob/main/docs/how-to/declare-failures.md#replayed-errors"
	case outcome.OmittedMisleading:
		reason = "its message shows something that isn't stored; keep its cause and unexported fields out of the message"
	case outcome.OmittedTooLarge:
		reason = "the failure exceeds WithMaxResultSize or the store's limit; shorten its message and fields"
	default:
		reason = "it cannot be encoded and decoded; check that the codec supports its fields, or implement encoding.BinaryMarshaler"
		if o.Reason != "" {
			reason = "it cannot be encoded and decoded: " + o.Reason
		}
	}
	return fmt.Sprintf("replays lack the registered error %q because %s", o.Name, reason)
}
