package dialect

import (
	"bytes"
	"embed"
	"slices"
	"testing"
)

//go:embed testdata/crlf.sql
var windowsFiles embed.FS

// MySQL rejects several statements in one request.
func TestSchemaWithWindowsLineEndingsIsSplitIntoStatements(t *testing.T) {
	t.Parallel()
	const file = "testdata/crlf.sql"
	if text, err := windowsFiles.ReadFile(file); !bytes.Contains(text, []byte(";\r\n")) {
		t.Fatalf("%s lost its Windows line endings: %q, %v", file, text, err)
	}

	schema := Schema{Files: windowsFiles}
	want := []string{WithTable("CREATE TABLE {table} (\n  id int\n)", "records"), WithTable("DROP TABLE {table}", "records")}
	if got := schema.readStatements(file, "records"); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
