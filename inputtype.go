package idem

import (
	"fmt"
	"reflect"
)

// checkInputType refuses a fingerprint of an interface, under which Refund{5} would receive the
// result of Capture{5}. Comparing the dynamic type instead would change stored fingerprints.
func (w *wrappedFunc[In, Out]) checkInputType() error {
	in := reflect.TypeFor[In]()
	comparesWholeInput := w.fingerprint != nil && len(w.fingerprint.fields) == 0
	if !comparesWholeInput || in.Kind() != reflect.Interface || in.NumMethod() == 0 || w.op.outcomeFormat.Unchecked[in] {
		return nil
	}
	return fmt.Errorf("the fingerprint ignores which type an input has, so one command can receive another's result; "+
		"if the command's name is in the key or in a field, pass idem.WithUncheckedType[%v]() to idem.New "+
		"(adding it to either one affects earlier calls; see "+
		"https://github.com/idem-go/idem/blob/main/docs/how-to/rename-a-key.md#change-a-fingerprint)", in)
}
