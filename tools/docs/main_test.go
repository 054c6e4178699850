package main

import (
	"strings"
	"testing"
)

func TestCheckFindsBrokenListsAndLinksThatMissTheirSection(t *testing.T) {
	t.Chdir("../..")
	docs := map[string]*document{"README.md": parse([]byte("# idem\n\n## Known limits\n"))}

	for text, want := range map[string]string{
		"1. It asks the store. 2.\n**leased.go** runs it.": "a list runs into a paragraph",
		"There are two: - one, - two.":                     "a list runs into a paragraph",
		"It has steps.\n2. The second.":                    "a list runs into a paragraph",
		"See [the limits](README.md#limits).":              "leads to no heading",
		"See [known limits](README.md).":                   "write README.md#known-limits",
		"See [the guide](MISSING.md).":                     "leads to no file",

		"1. It asks the store.\n2. It runs `a: - b`.":                 "",
		"See [idem](README.md), or [limits](README.md#known-limits).": "",
	} {
		got := strings.Join(parse([]byte(text)).check("CONTRIBUTING.md", docs), "\n")
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%q has the problems %q, want %q", text, got, want)
		}
	}
}
