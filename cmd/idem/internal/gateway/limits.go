package gateway

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"

	"github.com/goccy/go-yaml/lexer"
	"github.com/goccy/go-yaml/token"
)

// The YAML library can need several hundred times as much memory as its input, and far more if that
// input is deeply nested. These limits are checked before it parses anything, so that passing the
// wrong file results in an error instead of a process that runs out of memory.
const (
	maxSettingsSize      = 4 << 20 // bytes, without comments and blank lines
	maxSizeWithoutRoutes = 1 << 20 // only routes can make a real configuration large
	maxSeparators        = 300_000 // enough for about 100,000 short routes
	maxNesting           = 32      // a real configuration has about five levels
)

var routesKeyPattern = regexp.MustCompile(`routes["']?\s*:`)

// checkLimits returns an error if settings is too large or too deeply nested to be a configuration.
func checkLimits(settings []byte) error {
	const advice = "check that it's the right file"
	switch {
	case len(settings) > maxSettingsSize:
		return fmt.Errorf("the configuration file has more than %d MiB of settings; %s", maxSettingsSize>>20, advice)
	case len(settings) > maxSizeWithoutRoutes && !routesKeyPattern.Match(settings):
		return fmt.Errorf("the configuration file has more than %d MiB of settings but no routes; %s", maxSizeWithoutRoutes>>20, advice)
	case countSeparators(withoutCommentLines(settings)) > maxSeparators:
		return fmt.Errorf("the configuration file has more than %d separators, such as line breaks, colons, and commas; %s", maxSeparators, advice)
	}
	if line, found := findExcessiveNesting(lexer.Tokenize(string(settings))); found {
		return fmt.Errorf("line %d of the configuration file is nested more than %d levels deep; %s", line, maxNesting, advice)
	}
	return nil
}

// countSeparators approximates the number of values, on which the library's memory depends more
// than on their size.
func countSeparators(settings []byte) (count int) {
	for _, separator := range []string{"\n", ",", "[", "{", "- ", ": "} {
		count += bytes.Count(settings, []byte(separator))
	}
	return count
}

// findExcessiveNesting returns the first line on which more than maxNesting lists and mappings are
// open.
func findExcessiveNesting(tokens token.Tokens) (line int, found bool) {
	openBrackets := 0
	var blockColumns []int // where each open list or mapping without brackets begins, from left to right

	for _, t := range tokens {
		switch t.Type {
		case token.SequenceStartType, token.MappingStartType:
			openBrackets++
		case token.SequenceEndType, token.MappingEndType:
			openBrackets = max(0, openBrackets-1)
		case token.SequenceEntryType, token.MappingKeyType, token.MappingValueType:
			if openBrackets == 0 {
				column := entryColumn(t)
				stillOpen, _ := slices.BinarySearch(blockColumns, column)
				blockColumns = append(blockColumns[:stillOpen], column)
			}
		default:
		}
		if openBrackets+len(blockColumns) > maxNesting {
			return t.Position.Line, true
		}
	}
	return 0, false
}

// entryColumn returns where the entry with the indicator "-", "?", or ":" begins. A colon follows
// its key.
func entryColumn(indicator *token.Token) int {
	if indicator.Type == token.MappingValueType && indicator.Prev != nil {
		return indicator.Prev.Position.Column
	}
	return indicator.Position.Column
}

// withoutCommentLines drops a file's blank and comment-only lines.
func withoutCommentLines(file []byte) (settings []byte) {
	for line := range bytes.Lines(file) {
		if text := bytes.TrimSpace(line); len(text) > 0 && text[0] != '#' {
			settings = append(settings, line...)
		}
	}
	return settings
}
