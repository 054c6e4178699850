package idemtest

import (
	"go/build"
	"runtime/debug"
	"strings"
	"sync"

	"github.com/idem-go/idem/idemtest/internal/versionfile"
	"github.com/idem-go/idem/internal/format/outcome"
	"github.com/idem-go/idem/internal/format/outcome/envelope"
)

// A program stores a type from its main package as main.Receipt, but go test gives that package an
// import path. A saved version has to use the program's name, or the test would demand a name for
// idem.WithTypeName that production never stored.

// testedMainPath returns the import path of the package under test if that's a command, and "main"
// otherwise.
var testedMainPath = sync.OnceValue(func() string {
	// ImportDir finds the package's name even if it returns an error about some of its files.
	pkg, _ := build.ImportDir(".", 0)
	info, ok := debug.ReadBuildInfo()
	if !ok || info.Path == "" || !pkg.IsCommand() {
		return "main"
	}
	return strings.TrimSuffix(info.Path, ".test")
})

// productionTypeName also undoes Go 1.27's renaming of json.RawMessage, which idem ignores, so that
// upgrading Go needs no save.
func productionTypeName(name string) string {
	name = strings.ReplaceAll(name, "encoding/json/jsontext.Value", "encoding/json.RawMessage")
	return strings.ReplaceAll(name, testedMainPath()+".", "main.")
}

func withProductionTypeNames(record versionfile.Record) versionfile.Record {
	record.Input = renameType(record.Input, productionTypeName)
	record.Outcome = renameType(record.Outcome, productionTypeName)
	return record
}

// withTestTypeNames undoes [withProductionTypeNames] for the types that the current version still
// stores.
func withTestTypeNames(record versionfile.Record, current []string) versionfile.Record {
	testTypeName := func(saved string) string {
		for _, name := range current {
			if productionTypeName(name) == saved {
				return name
			}
		}
		return saved
	}
	record.Input = renameType(record.Input, testTypeName)
	record.Outcome = renameType(record.Outcome, testTypeName)
	return record
}

// renameType changes the type's name in an outcome or input, unless a transform hides it.
func renameType(stored versionfile.Bytes, rename func(string) string) versionfile.Bytes {
	value := parseStored([]byte(stored))
	prefix, typeName := splitStoredName(value)
	name := prefix + rename(typeName)
	if value.Kind != envelope.Value || name == value.Name {
		return stored
	}
	data := envelope.AppendHeader(nil, value.Kind, value.Codec, name, value.Text)
	data = append(data, value.Payload...)
	return versionfile.Bytes(envelope.Close(data))
}

// splitStoredName separates a type's name from the prefix that an input has under
// idem.WithResumeValues.
func splitStoredName(value envelope.Outcome) (prefix, typeName string) {
	typeName, _, err := outcome.CutValues(&value)
	if err != nil {
		return "", value.Name
	}
	return strings.TrimSuffix(value.Name, typeName), typeName
}
