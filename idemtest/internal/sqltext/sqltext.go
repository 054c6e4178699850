// Package sqltext finds out what a SQL statement does from its keywords. It isn't a parser, so it
// accepts any text in any dialect.
package sqltext

import (
	"slices"
	"strings"
)

// Kind is a statement's effect on its transaction.
type Kind int

// These are the kinds of statements.
const (
	Other Kind = iota // a read, or anything else whose writes can't be seen in its text
	Write
	Begin
	Commit
	Rollback
	Savepoint
	RollbackToSavepoint
)

// Summary describes a statement.
type Summary struct {
	Kind Kind
	// Name is the verb and any table, as in "UPDATE accounts". It leaves out whatever may differ
	// between runs, such as values and the random names that ORMs give to savepoints.
	Name      string
	Savepoint string // set for Savepoint and RollbackToSavepoint
}

var (
	writeVerbs = []string{"INSERT", "UPDATE", "DELETE", "MERGE", "REPLACE"}
	// These can stand between a write's verb and its table, as in INSERT OR IGNORE INTO.
	writeModifiers = []string{
		"INTO", "FROM", "ONLY", "OR", "ABORT", "FAIL", "IGNORE", "REPLACE", "ROLLBACK", "LOW_PRIORITY", "HIGH_PRIORITY", "DELAYED", "QUICK",
	}
)

// Summarize describes text. If it contains several writes, the summary describes the first one.
func Summarize(text string) Summary {
	tokens := tokenize(text)
	if name, ok := findWrite(tokens); ok {
		return Summary{Kind: Write, Name: name}
	}

	start := slices.IndexFunc(tokens, func(t token) bool { return t.kind == word })
	if start < 0 {
		return Summary{Name: "statement"}
	}
	verb, rest := strings.ToUpper(tokens[start].text), tokens[start+1:]
	switch verb {
	case "BEGIN", "START":
		return Summary{Kind: Begin, Name: "BEGIN"}
	case "COMMIT", "END":
		return Summary{Kind: Commit, Name: "COMMIT"}
	case "SAVEPOINT":
		return Summary{Kind: Savepoint, Name: verb, Savepoint: lastName(rest)}
	case "ROLLBACK":
		if slices.ContainsFunc(rest, func(t token) bool { return t.isKeyword("TO") }) {
			return Summary{Kind: RollbackToSavepoint, Name: "ROLLBACK TO SAVEPOINT", Savepoint: lastName(rest)}
		}
		return Summary{Kind: Rollback, Name: verb}
	case "WITH":
		verb = "SELECT"
	}
	return Summary{Name: strings.TrimSpace(verb + " " + findSource(rest))}
}

// findWrite returns the name of the first write. Its verb must begin a statement, or come next to a
// parenthesis of a WITH clause, which rules out FOR UPDATE. It must also have a table, which rules
// out the REPLACE function.
func findWrite(tokens []token) (name string, ok bool) {
	for i, t := range tokens {
		if !t.isKeyword(writeVerbs...) || i > 0 && !tokens[i-1].isSymbol(";", "(", ")") {
			continue
		}
		rest := tokens[i+1:]
		for len(rest) > 0 && rest[0].isKeyword(writeModifiers...) {
			rest = rest[1:]
		}
		if table := tableAt(rest); table != "" {
			return strings.ToUpper(t.text) + " " + table, true
		}
	}
	return "", false
}

// findSource returns the table that a query reads, or "". It prefers the FROM with the fewest
// parentheses around it, so that a subquery or EXTRACT(epoch FROM paid_at) doesn't name the query.
func findSource(tokens []token) (table string) {
	var depth, tableDepth int
	for i, t := range tokens {
		switch {
		case t.isSymbol("("):
			depth++
		case t.isSymbol(")"):
			depth--
		case t.isKeyword("FROM") && (table == "" || depth < tableDepth):
			if found := tableAt(tokens[i+1:]); found != "" {
				table, tableDepth = found, depth
			}
		}
	}
	return table
}

// tableAt returns the table that tokens begin with, or "". It leaves out the schema, which tests
// often name at random.
func tableAt(tokens []token) string {
	for len(tokens) > 2 && tokens[0].isName() && tokens[1].isSymbol(".") {
		tokens = tokens[2:]
	}
	if len(tokens) == 0 || !tokens[0].isName() {
		return ""
	}
	return tokens[0].text
}

func lastName(tokens []token) string {
	for _, t := range slices.Backward(tokens) {
		if t.isName() {
			return strings.ToLower(t.text)
		}
	}
	return ""
}
