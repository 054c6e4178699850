// Package textfile reads text as editors and shells save it.
package textfile

import (
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Decode converts a file's contents to UTF-8 without a byte-order mark. It also accepts files marked
// as UTF-16, which Windows PowerShell writes. Invalid UTF-8 stays as it is, so that the caller can
// refuse it.
func Decode(file []byte) []byte {
	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), file) // neither decoder ever fails
	return text
}
