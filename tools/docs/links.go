package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

type link struct{ destination, text string }

// check returns what is wrong with a link to a file of the repository. from is the path of its
// document.
func (l link) check(from string, docs map[string]*document) string {
	if strings.Contains(l.destination, "://") || strings.HasPrefix(l.destination, "mailto:") {
		return ""
	}
	file, heading, _ := strings.Cut(l.destination, "#")
	target := filepath.Join(filepath.Dir(from), file)
	if file == "" {
		target = from
	}
	if _, err := os.Stat(target); err != nil {
		return fmt.Sprintf("the link %s leads to no file", l.destination)
	}

	d, named := docs[target], anchor(l.text)
	switch {
	case heading != "" && (d == nil || !d.headings[heading]):
		return fmt.Sprintf("the link %s leads to no heading", l.destination)
	case heading == "" && d != nil && d.headings[named] && named != anchor(d.title):
		return fmt.Sprintf("the link %q misses its section: write %s#%s", l.text, l.destination, named)
	}
	return ""
}
