package compat_test

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

// changelog holds the words that CHANGELOG.md has in backticks.
type changelog map[string]bool

func readChangelog(t *testing.T) changelog {
	t.Helper()
	text, err := os.ReadFile("../../CHANGELOG.md")
	testenv.Must(t, err)
	return parseChangelog(string(text))
}

func parseChangelog(text string) changelog {
	word := regexp.MustCompile(`[\w./-]+`)
	log := changelog{}
	for _, code := range regexp.MustCompile("`[^`]+`").FindAllString(text, -1) {
		for _, w := range word.FindAllString(code, -1) {
			log[w] = true
		}
	}
	return log
}

func (c changelog) has(word string) bool { return c[word] }

// hasGoName reports whether the changelog mentions a package's "Name" or "Type.Name", with or
// without its qualifiers.
func (c changelog) hasGoName(pkg, name string) bool {
	unqualified := name[strings.LastIndex(name, ".")+1:]
	return c[pkg+"."+name] || c[name] || c[unqualified]
}

func wantNoneMissing(t *testing.T, missing []string) {
	t.Helper()
	if len(missing) > 0 {
		slices.Sort(missing)
		t.Errorf("these changes can break a program; undo them, or name them in backticks in CHANGELOG.md and add an upgrade step:\n%s",
			strings.Join(slices.Compact(missing), "\n"))
	}
}

func TestChangelogMustHaveTheWholeNameInBackticks(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]bool{
		"`Watch` is gone":                 true,
		"`Store.Watch` is gone":           true,
		"`idemredis.Store.Watch(ctx, p)`": true,
		"Watch is gone":                   false,
		"`Store` has no Watch in `Open`":  false,
		"`Watcher` is gone":               false,
		"`Watcher.Watch` is gone":         false,
		"`idemsql.Store.Watch` is gone":   false,
	} {
		if got := parseChangelog(text).hasGoName("idemredis", "Store.Watch"); got != want {
			t.Errorf("%s: got %v, want %v", text, got, want)
		}
	}
}
