package gateway

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"strings"

	"github.com/goccy/go-yaml"

	"github.com/idem-go/idem/internal/syntax"
)

// Parse reads a configuration file. It returns an error if the file contains an unknown field.
func Parse(file []byte) (Config, error) {
	var c Config
	file = bytes.ReplaceAll(syntax.Text(file), []byte("\r\n"), []byte("\n"))
	if len(file) > maxParsedSize {
		file = withoutCommentLines(file)
	}
	if len(file) > maxParsedSize && !routesKeyPattern.Match(file) {
		return c, fmt.Errorf("the configuration file has more than %d MiB of settings but no routes; "+
			"check that it's the right file", maxParsedSize>>20)
	}
	if len(bytes.TrimSpace(file)) == 0 {
		return c, nil
	}
	if err := yaml.UnmarshalWithOptions(file, &c, yaml.Strict(), yaml.CustomUnmarshaler(unmarshalDuration)); err != nil {
		return c, errors.New(withoutSecrets(describeYAMLError(err)) + invisibleCharacterHint(file))
	}
	return c.Tidy(), nil
}

// maxParsedSize limits the text that the YAML library receives, because it can need several hundred times as much memory. The
// limit doesn't apply to a file with routes, since a real configuration can have any number of them.
const maxParsedSize = 1 << 20

var routesKeyPattern = regexp.MustCompile(`routes["']?\s*:`)

// withoutCommentLines removes the lines that are blank or contain only a comment, which shifts the line numbers in errors.
func withoutCommentLines(file []byte) (settings []byte) {
	for line := range bytes.Lines(file) {
		if text := bytes.TrimSpace(line); len(text) > 0 && text[0] != '#' {
			settings = append(settings, line...)
		}
	}
	return settings
}

// syntaxHintByKind says how to write the values of each kind of field.
var syntaxHintByKind = map[reflect.Kind]string{
	reflect.Bool:   "true or false",
	reflect.Int:    "an integer",
	reflect.String: "a single value, in quotes if it begins with { or [",
}

// describeYAMLError returns the text of an error of the YAML library, without the types of Go. It does not quote the file, which
// may have passwords.
func describeYAMLError(err error) string {
	if e, ok := errors.AsType[*yaml.TypeError](err); ok && e.Token != nil && syntaxHintByKind[e.DstType.Kind()] != "" {
		return fmt.Sprintf("[%d:%d] invalid value; must be %s", e.Token.Position.Line, e.Token.Position.Column, syntaxHintByKind[e.DstType.Kind()])
	}
	return yaml.FormatError(err, false, false)
}

// invisibleCharacterHint returns advice for an invalid file, if it has characters that look like spaces.
func invisibleCharacterHint(file []byte) string {
	for i, line := range strings.Split(string(file), "\n") {
		line, _, _ = strings.Cut(line, "#")
		switch {
		case strings.Contains(line, "\u00a0"):
			return fmt.Sprintf("; replace the no-break space on line %d with a regular space", i+1)
		case strings.HasPrefix(strings.TrimLeft(line, " "), "\t"):
			return fmt.Sprintf("; indent line %d with spaces instead of tabs", i+1)
		}
	}
	return ""
}

var credentialsPattern = regexp.MustCompile(`(?i)([a-z]\w*:(?://)?)\S.*(@)|(password\s*=).*`)

// withoutSecrets hides the credentials of URLs and DSNs in an error message. After a typo in the configuration, a message may
// quote any value, including the URL of the store.
func withoutSecrets(message string) string {
	return credentialsPattern.ReplaceAllString(message, "${1}${3}xxxxx${2}")
}
