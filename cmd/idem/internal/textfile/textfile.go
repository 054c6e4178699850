// Package textfile reads text as editors and shells save it.
package textfile

import (
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// firstByteOfUTF16 is the lower byte of a byte-order mark. Neither byte occurs in UTF-8.
const firstByteOfUTF16 = 0xfe

// Decode converts a file's contents to UTF-8 without a byte-order mark. It also accepts files marked
// as UTF-16, which Windows PowerShell writes. Invalid UTF-8 stays as it is, so that the caller can
// refuse it.
func Decode(file []byte) []byte {
	// Appending a newline from a shell leaves half a character in UTF-16, which would become part of the last value.
	if len(file)%2 == 1 && file[0] >= firstByteOfUTF16 {
		file = file[:len(file)-1]
	}
	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), file) // neither decoder ever fails
	return text
}
