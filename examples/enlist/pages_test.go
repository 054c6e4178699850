package enlist

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

func TestPagesCreateTheTestedOperation(t *testing.T) {
	t.Parallel()
	creation := regexp.MustCompile(`payments, err := idem\.New\(.*WithOwnTransaction\(\).*\n.*`)
	creationIn := func(path string) string {
		text, err := os.ReadFile(path)
		testenv.Must(t, err)
		return strings.Join(strings.Fields(creation.FindString(string(text))), " ")
	}

	want := creationIn("enlist.go")
	if want == "" {
		t.Fatal("enlist.go doesn't create the operation")
	}
	for _, page := range []string{"llms.txt", "docs/how-to/use-transactions.md"} {
		if got := creationIn("../../" + page); got != want {
			t.Errorf("%s shows %q, want %q", page, got, want)
		}
	}
}
