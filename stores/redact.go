package stores

import (
	"errors"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

var (
	userAndPasswordPattern = regexp.MustCompile(`^[^:]*:/*([^:/]*):(.*?)@`)
	secretParameterPattern = regexp.MustCompile(`(?i)[?&;][\w.-]*(?:password|passwd|pwd|secret|token|authMechanismProperties)[\w.-]*=([^&]*)`)
	// inlinePrivateKeyPattern matches a parameter whose value is a private key, in PEM or as bare
	// base64, instead of a file name.
	inlinePrivateKeyPattern = regexp.MustCompile(`(?i)[?&;][\w.-]*=([^&]*PRIVATE(?: |\+|%20)KEY[^&]*|(?:MI|MH|MC4|LS0t)[^&.]{60,})`)
)

// secrets returns the passwords and keys in the URL, both encoded and decoded. The longest come
// first, since redacting a short secret inside a longer one would leave the rest visible.
func (u URL) secrets() []string {
	var found []string
	// A password that equals the user name is not hidden: errors show the user name, so hiding it
	// there would reveal the password.
	if match := userAndPasswordPattern.FindStringSubmatch(u.Address + "#" + u.Name); len(match) > 0 && match[1] != match[2] {
		found = append(strings.Split(match[2], "#"), unescape(match[2]))
	}
	for _, match := range slices.Concat(
		secretParameterPattern.FindAllStringSubmatch(u.Address, -1),
		inlinePrivateKeyPattern.FindAllStringSubmatch(u.Address, -1),
	) {
		short, _, _ := strings.Cut(match[1], ";") // for MongoDB, a semicolon ends a parameter too
		for _, value := range []string{match[1], short} {
			plain, _ := url.QueryUnescape(value)
			found = append(found, value, unescape(value), plain)
		}
	}

	slices.SortFunc(found, func(a, b string) int { return len(b) - len(a) })
	return slices.DeleteFunc(found, func(secret string) bool { return secret == "" })
}

// redact hides the address and its passwords in err's message.
func (u URL) redact(err error) error {
	text := err.Error()
	if strings.Contains(u.Address, "@") {
		text = strings.ReplaceAll(text, u.Address, u.String())
	}
	for _, secret := range u.secrets() {
		// Match whole words, so that a short password isn't found inside other words.
		word := regexp.MustCompile(`(^|\W)` + regexp.QuoteMeta(strings.ToValidUTF8(secret, "\uFFFD")) + `(\W|$)`)
		for range 2 { // two adjacent matches share the character between them, so one pass misses the second
			text = word.ReplaceAllString(text, "${1}xxxxx${2}")
		}
	}

	if text == err.Error() {
		return err
	}
	return &redactedError{text: text, is: func(target error) bool { return errors.Is(err, target) }}
}

// redactedError is an error with the secrets removed from its message. It has no Unwrap method,
// because some loggers print every wrapped error.
type redactedError struct {
	text string
	is   func(target error) bool
}

func (e *redactedError) Error() string { return e.text }

func (e *redactedError) Is(target error) bool { return e.is(target) }
