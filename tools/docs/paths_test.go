package main

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestPathOfAMissingGuideOrHeadingIsFound(t *testing.T) {
	t.Parallel()
	docs := map[string]*document{filepath.Join("docs", "reference", "sql.md"): parse([]byte("# SQL\n\n## Options\n"))}

	// The texts have DOCS for the folder, so that the check does not find them in this file.
	for text, wantBroken := range map[string]bool{
		"// See DOCS/sql.md.":                                       true,
		"// See DOCS/reference/sql.md#privileges.":                  true,
		`os.ReadFile("../../DOCS/sql.md")`:                          true,
		"runbook_url: " + guides + "DOCS/sql.md":                    true,
		"DOCS/reference/sql.md and DOCS/reference/redis.md":         true,
		"// See DOCS/reference/sql.md.":                             false,
		"runbook_url: " + guides + "DOCS/reference/sql.md#options":  false,
		"// See https://example.com/other/blob/main/DOCS/guide.md.": false,
	} {
		got := brokenPaths("a.go", strings.ReplaceAll(text, "DOCS", "docs"), docs)
		if broken := len(got) > 0; broken != wantBroken {
			t.Errorf("%q has the problems %q, want a problem: %t", text, got, wantBroken)
		}
	}
}

func TestURLOfAMissingFolderIsFound(t *testing.T) {
	t.Parallel()
	for folder, wantProblems := range map[string]int{"testdata": 0, "missing": 1} {
		if got := brokenPaths("a.go", "https://github.com/idem-go/idem/tree/main/"+folder, nil); len(got) != wantProblems {
			t.Errorf("the folder %q has the problems %q, want %d", folder, got, wantProblems)
		}
	}
}
