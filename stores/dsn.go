package stores

import (
	"errors"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

var (
	// https://www.postgresql.org/docs/current/libpq-connect.html#LIBPQ-CONNSTRING-KEYWORD-VALUE
	keywordPair     = regexp.MustCompile(`^(\w[\w.]*)\s*=\s*(?:'((?:[^'\\]|\\.)*)'|((?:[^\s\\]|\\.)*))\s*`)
	backslashEscape = regexp.MustCompile(`\\(.)`)

	// https://github.com/go-sql-driver/mysql#dsn-data-source-name
	mysqlDSN = regexp.MustCompile(`^(?:mysql://)?(?:([^:]*)(?::(.*))?@)?(tcp[46]?|unix)\(([^)]*)\)(/[^?#]*)\??(.*)$`)

	// hostlessMySQLDSN matches a MySQL DSN without a server, with which the client connects to this machine. It does not match a
	// URL, whose colon is followed by two slashes.
	hostlessMySQLDSN = regexp.MustCompile(`^([^:/@]*)(:(?:/?[^/].*|/)?)?@(?:tcp)?(/[^/?#@]*(?:[?#].*)?)$`)
)

// isScheme reports whether a word before a colon is the scheme of a store's URL, as in sqlite:me@/x, and not the name of a user.
func isScheme(word string) bool {
	word = strings.ToLower(word)
	if slices.Contains([]string{"mysql", "mariadb"}, word) { // these are also usual names of users
		return false
	}
	_, err := openerOf(word)
	return err == nil
}

// dsnToURL returns the URL for the DSN of a database. It returns other addresses unchanged.
func dsnToURL(address string) (string, error) {
	if keywordPair.MatchString(address) {
		return keywordsToURL(address)
	}

	if part := hostlessMySQLDSN.FindStringSubmatch(address); len(part) > 0 && !isScheme(part[1]) {
		address = part[1] + part[2] + "@tcp(127.0.0.1:3306)" + part[3]
	}
	part := mysqlDSN.FindStringSubmatch(address)
	if part == nil {
		return address, nil
	}
	credentials := url.UserPassword(part[1], part[2]).String()
	network, server := part[3], part[4]
	database, parameters := part[5], part[6]
	if network == "unix" {
		parameters = "socket=" + url.QueryEscape(server) + "&" + parameters
		server = "localhost"
	}
	return "mysql://" + credentials + "@" + server + database + "?" + parameters, nil
}

func keywordsToURL(rest string) (string, error) {
	parameters := url.Values{}
	for rest != "" {
		pair := keywordPair.FindStringSubmatch(rest)
		if len(pair) == 0 || strings.HasPrefix(pair[3], "'") || strings.Contains(strings.ToLower(pair[0]), ";password=") {
			return "", errors.New("the keywords of the store are invalid: write host=HOST user=USER password='PASSWORD' dbname=DATABASE")
		}
		parameters.Set(pair[1], backslashEscape.ReplaceAllString(pair[2]+pair[3], "$1"))
		rest = rest[len(pair[0]):]
	}
	return "postgres:///?" + parameters.Encode(), nil
}
