package sqltext

import (
	"regexp"
	"slices"
	"strings"
)

type token struct {
	kind tokenKind
	text string // without quotes
}

type tokenKind int

const (
	symbol tokenKind = iota // anything that isn't a name, including a string
	word
	quotedName
)

var tokenPattern = regexp.MustCompile(`(?s)` + strings.Join([]string{
	`(?P<comment>--[^\n]*|/\*.*?\*/|^\s*#[^\n]*)`,
	`(?P<word>[\pL_][\pL\pN_$]*)`,
	"(?P<quoted>\"[^\"]*\"|`[^`]*`)",
	`'[^']*'`,
	`\$\$.*?\$\$`,
	`\S`,
}, "|"))

// tokenize splits text into tokens, and drops its comments.
func tokenize(text string) (tokens []token) {
	for _, match := range tokenPattern.FindAllStringSubmatch(text, -1) {
		switch found := match[0]; found {
		case match[tokenPattern.SubexpIndex("comment")]:
		case match[tokenPattern.SubexpIndex("word")]:
			tokens = append(tokens, token{word, found})
		case match[tokenPattern.SubexpIndex("quoted")]:
			tokens = append(tokens, token{quotedName, found[1 : len(found)-1]})
		default:
			tokens = append(tokens, token{symbol, found})
		}
	}
	return tokens
}

func (t token) isName() bool { return t.kind != symbol }

func (t token) isKeyword(keywords ...string) bool {
	return t.kind == word && slices.Contains(keywords, strings.ToUpper(t.text))
}

func (t token) isSymbol(symbols ...string) bool {
	return t.kind == symbol && slices.Contains(symbols, t.text)
}
