package canonical

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"reflect"
	"unicode/utf8"
)

// skipMarshalers leaves out what MarshalJSON methods return, such as raw JSON. Marshal replaces
// nothing in that, and the methods shouldn't run a second time.
//
// Marshal encodes the text itself if the value is a map key, or if the method has a pointer
// receiver and the value isn't addressable. Only Marshal knows the latter, so methods with a
// pointer receiver do run again.
var skipMarshalers = jsonv2.WithMarshalers(jsonv2.MarshalToFunc(func(e *jsontext.Encoder, pointer json.Marshaler) error {
	container, length := e.StackIndex(e.StackDepth())
	isMapKey := container == jsontext.KindBeginObject && length%2 == 0
	hasValueReceiver := reflect.TypeOf(pointer).Elem().Implements(reflect.TypeFor[json.Marshaler]())
	if isMapKey || !hasValueReceiver {
		return errors.ErrUnsupported // encode the value as usual
	}
	return e.WriteToken(jsontext.Null)
}))

// ReplacedText reports whether doc, the JSON of v, has U+FFFD in place of invalid UTF-8. Since Go
// 1.27, [json.Marshal] writes that character unescaped, so [HidesText] can't tell it from one that
// was already in the text. ReplacedText misses text that a MarshalJSON method replaced.
func ReplacedText(v any, doc []byte) bool {
	if !bytes.Contains(doc, []byte(string(utf8.RuneError))) {
		return false
	}
	_, err := jsonv2.Marshal(v, json.DefaultOptionsV1(), jsontext.AllowInvalidUTF8(false), skipMarshalers)
	return err != nil
}
