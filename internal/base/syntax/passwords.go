package syntax

import (
	"regexp"
	"strings"
)

// passwordPatterns each capture a password, between the text that precedes and follows it. They can
// miss a malformed address, such as a URL with an unescaped space. They also skip three forms that
// look just like text that an operator needs to read:
//
//   - A lone password=secret looks like the scope password=reset.
//   - app:secret@db:3306/shop looks like the key user:ada@example.com:2026/orders.
//   - A URL whose password begins with digits and a slash looks like http://shop:8080/users/@me.
var passwordPatterns = []*regexp.Regexp{
	regexp.MustCompile(`(?i)((?:\?|=\S+ *)\w*password *= *)('[^']*'|\S+)()`), // a parameter or libpq keyword
	regexp.MustCompile(`(?i)(password *= *)('[^']*'|\S+)( +\w+ *=)`),         // the first libpq keyword
	regexp.MustCompile(`(://[^\s/:@[]*:)(\d*[^\d\s/?#]\S*|\d+)(@)`),          // a URL
	regexp.MustCompile(`((?:redis|valkey)s?://)([^\s/:@]+)(@)`),              // a Redis URL without a user
	regexp.MustCompile(`(\w:)(\S.*)(@(?:tcp[46]?\(|unix\(|/))`),              // a MySQL DSN
}

// HidePasswords masks the password of any store address in message. An error quotes such an address
// if someone puts it in the wrong setting. The placeholder PASSWORD stays, because errors use it to
// show the correct form.
//
// Use it for a message that can quote anything, including keys and scopes. Code that knows more
// about its message masks more:
//
//   - Package stores knows the address that it opened, so it finds the password even if a client's
//     error quotes nothing else.
//   - The command knows its arguments, and masks any that looks like an address in a usage error.
//   - The gateway's errors about YAML and its upstream quote no keys, so it masks everything
//     between a colon and an @.
func HidePasswords(message string) string {
	for _, pattern := range passwordPatterns {
		message = pattern.ReplaceAllStringFunc(message, func(found string) string {
			if strings.Trim(pattern.ReplaceAllString(found, "$2"), "'") == "PASSWORD" {
				return found
			}
			return pattern.ReplaceAllString(found, "${1}xxxxx${3}")
		})
	}
	return message
}
