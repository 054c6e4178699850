package main

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/idem-go/idem/internal/testenv"
)

func TestCommentMayHaveOnlyLinksThatAReaderCanFollow(t *testing.T) {
	t.Parallel()
	const page = "docs/reference/stores.md"
	const definition = "[idem.New]\n\n[idem.New]: https://pkg.go.dev/" + module

	for _, c := range []struct{ comment, want string }{
		{"[New], [*Store], [Store.Open], and [Store.Name]", ""},
		{"[errors.Is] and [" + module + ".Store.Open]", ""},
		{"Page[T], items[][id], map[string]int, and [N]byte", ""},
		{"[the manual]\n\n[the manual]: " + guides + page, ""},
		{"Run:\n\n\tcat [FILE] " + page, ""},
		{definition + "#New", ""},
		{definition + "#Old", "no exported name"},
		{"[Old]", "doesn't resolve"},
		{"[Store.Close]", "doesn't resolve"},
		{"[hidden]", "doesn't resolve"},
		{"[idemsql.Tx]", "doesn't resolve"},
		{"[the\nmanual]", "doesn't resolve"},
		{"Either:\n  - [Old]", "doesn't resolve"},
		{"[errors.Old]", "no exported name"},
		{"[" + module + "/old]", "no package"},
		{"See " + page + ".", "isn't a link"},
		{"See sql.md.", "isn't a link"},
	} {
		source := `package idem
type Store struct{ Name string }
func (*Store) Open() {}

// The reference doesn't show [this].
type hidden struct{}

// Nor [this].
func (*hidden) Open() {}

// ` + strings.ReplaceAll(c.comment, "\n", "\n// ") + "\nfunc New() {}\n"
		root := t.TempDir()
		testenv.Must(t, os.CopyFS(root, fstest.MapFS{"idem.go": {Data: []byte(source)}}))

		problems, err := checkComments(root)
		testenv.Must(t, err)
		if got := strings.Join(problems, "\n"); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%q: got the problems %q, want %q", c.comment, got, c.want)
		}
	}
}
