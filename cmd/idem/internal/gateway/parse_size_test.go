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
