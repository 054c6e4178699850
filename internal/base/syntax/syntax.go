// Package syntax reads durations, variables and routes as people write them.
package syntax

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Word normalizes the value of an enumerated setting to the manual's spelling, which is lowercase
// and hyphenated, with no surrounding spaces. For example, "AT_MOST_ONCE" becomes "at-most-once".
func Word(text string) string {
	return strings.Join(strings.Fields(strings.ToLower(strings.ReplaceAll(text, "_", " "))), "-")
}

var (
	daysOrWeeksPattern     = regexp.MustCompile(`[0-9.]+[dw]`)
	spacedUnitPattern      = regexp.MustCompile(`[\s\p{Zs}]*(\pL+)[\s\p{Zs}]*`)
	ambiguousMonthsPattern = regexp.MustCompile(`^[0-9.]+M$`)
)

// Duration extends [time.ParseDuration] with the units d (24 hours) and w (7 days). It ignores case
// and spaces around units, but rejects a duration such as "3M", where a lone M may mean months.
func Duration(text string) (time.Duration, error) {
	compact := spacedUnitPattern.ReplaceAllString(strings.TrimSpace(text), "$1")
	if ambiguousMonthsPattern.MatchString(compact) {
		return 0, fmt.Errorf("ambiguous duration %q; use m for minutes, or write months as days, such as 30d", text)
	}

	inHours := daysOrWeeksPattern.ReplaceAllStringFunc(strings.ToLower(compact), func(term string) string {
		days, err := strconv.ParseFloat(term[:len(term)-1], 64)
		if err != nil {
			return term
		}
		if strings.HasSuffix(term, "w") {
			days *= 7
		}
		return strconv.FormatFloat(days*24, 'f', -1, 64) + "h"
	})
	d, err := time.ParseDuration(inHours)
	if err != nil {
		return 0, fmt.Errorf("invalid duration %q; use a number with a unit, such as 30s, 5m, 24h, or 7d", text)
	}
	return d, nil
}

var envVariablePattern = regexp.MustCompile(`^\$(?:\{(\w+)\}|(\w+))$`)

// StoreAddress expands a store setting of the form ${NAME} or $NAME from the environment, and
// returns any other setting unchanged. The variable must be the entire setting, because a password
// may contain a dollar sign.
func StoreAddress(setting string) (string, error) {
	match := envVariablePattern.FindStringSubmatch(setting)
	if match == nil {
		return setting, nil
	}
	name := match[1] + match[2]
	if address := strings.TrimSpace(os.Getenv(name)); address != "" {
		return address, nil
	}
	return "", fmt.Errorf("environment variable %s is not set; set it to the store's URL", name)
}

// CheckVariable returns an error if only part of a store setting looks like a variable.
func CheckVariable(setting string) error {
	if strings.Contains(setting, "${") && !envVariablePattern.MatchString(setting) {
		return errors.New("an environment variable must be the entire store URL, as in ${DATABASE_URL}; " +
			"if the $ is part of a password, escape it as %24")
	}
	return nil
}

// otherRouterWildcardPattern matches the wildcards of other routers: :id, <int:id>, [id] and
// {id:[0-9]+}.
var otherRouterWildcardPattern = regexp.MustCompile(`^(?::(\w+).*|<(?:\w+:)?(\w+)>|\[(\w+)\]|\{(\w+):.*\})$`)

// CheckPath returns an error if a route's path uses another router's syntax, which net/http would
// take literally. The error shows the correct syntax.
func CheckPath(path string) error {
	segments := strings.Split(path, "/")
	for i, segment := range segments {
		if strings.HasPrefix(segment, "*") {
			segments[i] = "{name}"
		} else {
			segments[i] = otherRouterWildcardPattern.ReplaceAllString(segment, "{$1$2$3$4}")
		}
	}
	if right := strings.Join(segments, "/"); right != path {
		return fmt.Errorf("invalid path %q; a wildcard must stand for one whole segment and use braces, as in %q", path, right)
	}

	if i := strings.IndexAny(path, "?#*^\\[<| \t"); i >= 0 {
		return fmt.Errorf("invalid character %q in path %q; write the path without a query or regular expression, as in /orders/{id}, "+
			"or escape the character as %%%02X", path[i], path, path[i])
	}
	return nil
}
