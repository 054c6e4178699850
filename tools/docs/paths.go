package main

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// guides is the URL under which the repository's files are published.
const guides = "https://github.com/idem-go/idem/blob/main/"

// guidePath matches the path of a guide, with or without a heading. The path may be relative, or
// the end of a URL of this repository. It does not match the documentation of other projects.
var guidePath = regexp.MustCompile(`(?:^|[^\w/.-]|\.\./|` + regexp.QuoteMeta(guides) + `)(docs/[\w/-]+\.md(?:#[\w-]+)?)`)

// folderURL matches the URL of one of the repository's folders, such as an example's.
var folderURL = regexp.MustCompile(`github\.com/idem-go/idem/tree/main/([\w/-]+)`)

// checkPaths returns the places in all text files that name a guide, a heading, or a folder which does not
// exist. Comments, error messages and alerts send their readers there.
func checkPaths(docs map[string]*document) (problems []string, _ error) {
	err := filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && isSkipped(path) && !slices.Contains([]string{".github", ".ci"}, path) {
			return filepath.SkipDir
		}
		if !d.Type().IsRegular() {
			return nil
		}
		source, err := os.ReadFile(path) //nolint:gosec // a file of the repository
		if bytes.IndexByte(source, 0) < 0 {
			problems = append(problems, brokenPaths(path, string(source), docs)...)
		}
		return err
	})
	return problems, err
}

// brokenPaths returns what is wrong with the paths of guides in the text of a file.
func brokenPaths(path, text string, docs map[string]*document) (problems []string) {
	for i, line := range strings.Split(text, "\n") {
		if !strings.Contains(line, "docs/") && !strings.Contains(line, "/tree/") {
			continue
		}
		for _, match := range folderURL.FindAllStringSubmatch(line, -1) {
			if _, err := os.Stat(filepath.FromSlash(match[1])); err != nil { //nolint:gosec // the pattern allows no dots
				problems = append(problems, fmt.Sprintf("%s:%d: %s does not exist", path, i+1, match[1]))
			}
		}
		for _, match := range guidePath.FindAllStringSubmatch(line, -1) {
			file, heading, _ := strings.Cut(match[1], "#")
			guide := docs[filepath.FromSlash(file)]
			if guide == nil || heading != "" && !guide.headings[heading] {
				problems = append(problems, fmt.Sprintf("%s:%d: %s does not exist", path, i+1, match[1]))
			}
		}
	}
	return problems
}
