package tests_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/idem-go/idem/drivers/sql/internal/dialect"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/mysql"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/postgres"
	"github.com/idem-go/idem/internal/testenv"
)

// The table gets a column for every word in the dialect's SQL, so this also covers the aliases of
// future statements.
func TestAddedColumnMayHaveAnyNameThatAStatementUses(t *testing.T) {
	t.Parallel()
	for _, d := range []*dialect.Dialect{&postgres.Dialect, &mysql.Dialect, &mysql.MariaDB} {
		t.Run(d.Name, func(t *testing.T) {
			t.Parallel()
			s := servers[d.Name]
			b := s.open(t)
			b.addMissingColumns(d, wordsInSQL(t, filepath.Join("..", "dialect", s.driver)))

			for _, statement := range d.Statements(b.table) {
				if statement.SQL == "" {
					continue
				}
				prepared, err := b.db.Prepare(statement.SQL)
				if err != nil {
					t.Fatalf("%v in %s", err, statement.SQL)
				}
				testenv.Must(t, prepared.Close())
			}
			checkEveryKindOfCall(t, b)
			s.checkSharedReads(t, b)

			// If a batch fails, its calls silently fall back to their own statements, so count the
			// batches that worked.
			probe := b.onlyFullBatches()
			claims := members("k")
			atOnce(claims, b.claimNew)
			atOnce(claims, b.completeWithID)
			if got := probe.Shared(); got != 2 {
				t.Errorf("%d batches worked, want one of claims and one of completions", got)
			}
		})
	}
}

var (
	rawStringPattern     = regexp.MustCompile("`[^`]*`")
	lowercaseWordPattern = regexp.MustCompile(`\b[a-z][a-z_]*\b`)
)

// wordsInSQL returns the lowercase words in the raw strings of a package's source.
func wordsInSQL(t *testing.T, dir string) (words []string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*.go"))
	testenv.Must(t, err)
	for _, file := range files {
		source, err := os.ReadFile(file)
		testenv.Must(t, err)
		for _, text := range rawStringPattern.FindAllString(string(source), -1) {
			words = append(words, lowercaseWordPattern.FindAllString(text, -1)...)
		}
	}
	slices.Sort(words)
	return slices.Compact(words)
}

func (b *testStore) addMissingColumns(d *dialect.Dialect, names []string) {
	b.t.Helper()
	var existing []string
	testenv.Must(b.t, b.db.Select(&existing, dialect.WithTable(d.Schema.Columns, b.table)))
	quote := "`"
	if d == &postgres.Dialect {
		quote = `"`
		existing = append(existing, "ctid", "cmin")
	}

	var additions []string
	for _, name := range names {
		if !slices.Contains(existing, name) {
			additions = append(additions, "ADD "+quote+name+quote+" smallint")
		}
	}
	b.alter(alterTable + strings.Join(additions, ", "))
}
