package dialect

import (
	"embed"
	"io/fs"
	"path"
	"strconv"
	"strings"
)

// Schema says how to create the tables, and how to look at them. Its SQL may contain {table}, but no parameters.
type Schema struct {
	Files embed.FS // schema/<version>_<name>.up.sql and .down.sql

	Lock             string   // a query that takes the migration lock and returns 1; if it is empty, Begin takes the lock
	Begin, End, Undo []string // what precedes a migration, what follows it, and what follows its failure

	HasVersionTable string // a query that returns 1 if the schema version table exists, otherwise 0
	Columns         string // a query for the names of all columns, in their order. It asks the catalog, which needs no lock on the table

	AddDueIndex string // see stmt.HasDueIndex
	OwnerType   string // the type of the column owner, which a table of the first format lacks
}

// Step is a change of the schema.
type Step struct {
	Version  int
	Name     string
	Up, Down []string
}

// Steps returns the steps for a table.
func (s *Schema) Steps(table string) []Step {
	files, err := fs.Glob(s.Files, "schema/*.up.sql")
	if err != nil || len(files) == 0 {
		panic("idemsql: embedded schema files are missing") // cannot happen: the files are embedded
	}
	steps := make([]Step, len(files))
	for i, up := range files { // in the order of their names
		number, name, _ := strings.Cut(strings.TrimSuffix(path.Base(up), ".up.sql"), "_")
		version, err := strconv.Atoi(number)
		if err != nil {
			panic(err)
		}
		steps[i] = Step{
			Version: version, Name: name,
			Up:   s.readStatements(up, table),
			Down: s.readStatements(strings.TrimSuffix(up, ".up.sql")+".down.sql", table),
		}
	}
	return steps
}

// readStatements reads the statements of a file. Each ends with a semicolon at the end of a line.
func (s *Schema) readStatements(file, table string) (list []string) {
	text, err := s.Files.ReadFile(file)
	if err != nil {
		panic(err)
	}
	for statement := range strings.SplitSeq(WithTable(string(text), table), ";\n") {
		if statement = strings.TrimSpace(statement); statement != "" {
			list = append(list, statement)
		}
	}
	return list
}
