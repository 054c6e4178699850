package codec_test

import (
	"encoding/json"
	"testing"

	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/internal/testenv"
)

// optionalText is like guregu's null.String, whose text methods can't tell "" from null.
type optionalText struct {
	Text  string
	Valid bool
}

func (o optionalText) MarshalText() ([]byte, error) { return []byte(o.Text), nil }

func (o *optionalText) UnmarshalText(text []byte) error {
	*o = optionalText{Text: string(text), Valid: len(text) > 0}
	return nil
}

func (o *optionalText) UnmarshalJSON(data []byte) error {
	o.Valid = string(data) != "null"
	return json.Unmarshal(data, &o.Text)
}

func TestNullableWrapperKeepsAnEmptyString(t *testing.T) {
	t.Parallel()
	for want, wantStored := range map[optionalText]string{
		{}:                       "\xc4\x00",
		{Valid: true}:            "\xc5\x00\x00", // earlier releases read this as no bytes too
		{Text: "a", Valid: true}: "\xc4\x01a",
	} {
		stored, err := codec.MessagePack().Append(nil, &want)
		testenv.Must(t, err)
		var got optionalText
		testenv.Must(t, codec.MessagePack().Decode(stored, &got))
		if got != want || string(stored) != wantStored {
			t.Errorf("got %+v from %q, want %+v from %q", got, stored, want, wantStored)
		}
	}
}
