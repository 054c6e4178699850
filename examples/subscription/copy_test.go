package main

import (
	"os"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

// The guide tells its readers to copy service_test.go into their own module.
func TestFileThatReadersCopyImportsNoInternalPackage(t *testing.T) {
	t.Parallel()
	source, err := os.ReadFile("service_test.go")
	testenv.Must(t, err)
	if strings.Contains(string(source), "/internal/") {
		t.Error("service_test.go imports an internal package: use only packages that another module can import")
	}
}
