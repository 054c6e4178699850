package main

import (
	"strings"
	"testing"
)

func TestServeAcceptsFlagsWithOneDash(t *testing.T) {
	t.Parallel()
	for given, want := range map[string]string{
		"serve -listen :80 -lease=5s --wait 1s": "serve --listen :80 --lease=5s --wait 1s",
		"serve -principal -key -help":           "serve --principal -key --help",
		"serve -h -unknown":                     "serve -h -unknown",
		"show -store":                           "show -store",
	} {
		if got := strings.Join(rewriteSingleDashFlags(strings.Fields(given)), " "); got != want {
			t.Errorf("%s: got %q, want %q", given, got, want)
		}
	}
}
