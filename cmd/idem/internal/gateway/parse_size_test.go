package gateway_test

import (
	"strings"
	"testing"

	"github.com/idem-go/idem/cmd/idem/internal/gateway"
)

func TestOnlySettingsCountTowardTheSizeOfAFile(t *testing.T) {
	t.Parallel()
	const settings, size = "policy:\n  scope: 'a # b'\n", 1 << 20
	for _, padding := range []string{strings.Repeat("\n", size), strings.Repeat("  # a\n", size/6), "#" + strings.Repeat("x", size)} {
		if c, err := gateway.Parse([]byte(settings + padding)); err != nil || c.Policy.Scope != "a # b" {
			t.Errorf("with the padding %.10q, got %+v, %v, want the scope", padding, c, err)
		}
	}

	if _, err := gateway.Parse([]byte("[" + strings.Repeat("1,", size/2) + "1]")); err == nil || !strings.Contains(err.Error(), "more than 1 MiB") {
		t.Errorf("got %v, want an error that names the limit", err)
	}
}

func TestFileWithManyRoutesMayBeLarge(t *testing.T) {
	t.Parallel()
	const routes = 300
	route := "  - match: POST /" + strings.Repeat("x", 4<<10) + "\n"
	if c, err := gateway.Parse([]byte("routes:\n" + strings.Repeat(route, routes))); err != nil || len(c.Routes) != routes {
		t.Errorf("got %d routes and %v, want %d", len(c.Routes), err, routes)
	}
}

func TestFileBeyondALimitIsRefusedWithThatLimit(t *testing.T) {
	t.Parallel()
	const levels, tooDeep = 1000, "more than 32 levels deep"
	var indented strings.Builder
	for level := range levels {
		indented.WriteString(strings.Repeat(" ", level) + "routes:\n")
	}

	for name, c := range map[string]struct{ file, want string }{
		"lists in brackets":  {"routes: " + strings.Repeat("[", levels) + strings.Repeat("]", levels), tooDeep},
		"unclosed brackets":  {strings.Repeat("]", levels) + strings.Repeat("[", levels), tooDeep},
		"mappings in braces": {strings.Repeat("{a: ", levels) + strings.Repeat("}", levels), tooDeep},
		"lists with dashes":  {"routes:\n" + strings.Repeat("- ", levels) + "a", tooDeep},
		"explicit keys":      {strings.Repeat("? ", levels) + "a", tooDeep},
		"indented mappings":  {indented.String(), tooDeep},
		"long values":        {`{"routes": "` + strings.Repeat("x", 4<<20) + `"}`, "more than 4 MiB"},
		"many values":        {`{"routes": [` + strings.Repeat("1,", 300_000) + "1]}", "more than 300000 separators"},
		"many dashes":        {"routes:\n" + strings.Repeat("- - - - a\n", 100_000), "more than 300000 separators"},
	} {
		if _, err := gateway.Parse([]byte(c.file)); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %.200v, want an error with %q", name, err, c.want)
		}
	}
}

func TestBracketsInTextAndSiblingsAreNotNesting(t *testing.T) {
	t.Parallel()
	const routes = 100
	brackets := strings.Repeat("[{- ", 100)
	file := "policy:\n  scope: '" + brackets + "' # " + brackets + "\nroutes:\n" +
		strings.Repeat("- {match: POST /a}\n- match: POST /b/{id}\n  wait: 1s\n", routes/2)
	if c, err := gateway.Parse([]byte(file)); err != nil || c.Policy.Scope == "" || len(c.Routes) != routes {
		t.Errorf("got %d routes and %v, want %d", len(c.Routes), err, routes)
	}
}
