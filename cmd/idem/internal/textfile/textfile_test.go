package textfile_test

import (
	"testing"

	"github.com/idem-go/idem/cmd/idem/internal/textfile"
)

func TestTextIsReadAsEditorsSaveIt(t *testing.T) {
	t.Parallel()
	for _, file := range []string{"ä\n", "\ufeffä\n", "\xff\xfe\xe4\x00\n\x00", "\xfe\xff\x00\xe4\x00\n", "\xff\xfe\xe4\x00\n\x00\n", "\xfe\xff\x00\xe4\x00\n\n"} {
		if got := string(textfile.Decode([]byte(file))); got != "ä\n" {
			t.Errorf("%q: got %q, want %q", file, got, "ä\n")
		}
	}
}

func TestInvalidUTF8IsNotReplaced(t *testing.T) {
	t.Parallel()
	for _, file := range []string{"M\xfcller", "\ufeffM\xfcller"} {
		if got := string(textfile.Decode([]byte(file))); got != "M\xfcller" {
			t.Errorf("%q: got %q, want the same bytes", file, got)
		}
	}
}
