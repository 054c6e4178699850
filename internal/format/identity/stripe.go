package identity

import (
	"reflect"

	"github.com/idem-go/idem/internal/value/shape"
)

// stripeAccountFields returns the fields in which Stripe's parameters keep a connected account.
// Stripe tags them json:"-" because they're sent as headers, and a program can't change that.
var stripeAccountFields = shape.Cached(func(t reflect.Type) (fields []reflect.StructField) {
	for _, name := range [...]string{"StripeAccount", "StripeContext"} {
		if f, found := t.FieldByName(name); found && len(f.Index) > 1 && f.Tag.Get("json") == "-" {
			fields = append(fields, f)
		}
	}
	return fields
})

// findStripeAccount notes a connected account in a request that is Stripe's parameters.
func (c *jsonCorrector) findStripeAccount(request reflect.Value) {
	request = reflect.Indirect(request)
	if request.Kind() != reflect.Struct {
		return
	}
	for _, f := range stripeAccountFields(request.Type()) {
		if field, err := request.FieldByIndexErr(f.Index); err == nil && !field.IsZero() {
			text := "the fingerprint ignores " + f.Name + "; fingerprint a struct of your own that includes the account" + changesFingerprintsText
			c.unseen = append(c.unseen, UnseenPart{Text: text, In: request.Type(), IsSet: true})
		}
	}
}
