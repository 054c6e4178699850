package idemriver_test

import (
	"testing"

	"github.com/riverqueue/river/rivertype"

	"github.com/idem-go/idem/transports/idemriver"
)

func TestKeyOfAJobMustBeAStringOrAnInteger(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]string{
		`{"id": "o-\u00fc"}`:       "o-ü",
		`{"id": 9007199254740993}`: "9007199254740993",
		`{"id": -7}`:               "-7",
		`{"id": ""}`:               "",
		`{"id": 0}`:                "",
		`{"id": null}`:             "",
		`{"other": 1}`:             "",
		``:                         "",
	} {
		got, err := idemriver.Arg("id")(&rivertype.JobRow{EncodedArgs: []byte(args)})
		if err != nil || got != want {
			t.Errorf("%s: got the key %q, %v; want %q", args, got, err, want)
		}
	}
	for _, args := range []string{`{"id": 1.5}`, `{"id": 1e3}`, `{"id": true}`, `{"id": {}}`, `{"id": [1]}`, `[]`} {
		if got, err := idemriver.Metadata("id")(&rivertype.JobRow{Metadata: []byte(args)}); err == nil {
			t.Errorf("%s: got the key %q, want an error", args, got)
		}
	}
}
