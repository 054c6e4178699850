package postgres

import (
	"fmt"
	"testing"
)

func TestSettingOfSynchronousStandbysIsUnderstood(t *testing.T) {
	t.Parallel()
	for setting, want := range map[string]string{
		"":                       "0 []",
		"one":                    "1 [one]",
		"one, two":               "1 [one two]",
		"*":                      "1 [*]",
		"2 (one,two)":            "2 [one two]",
		"any 1 (one, two)":       "1 [one two]",
		`FIRST 2 ("a, ""b", c)`:  `2 [a, "b c]`,
		` ANY 3 ( a , b , c )  `: "3 [a b c]",
	} {
		parsed := parseStandbys(setting)
		if got := fmt.Sprint(parsed.needed, " ", parsed.names); got != want {
			t.Errorf("%q: got %s, want %s", setting, got, want)
		}
	}
}
