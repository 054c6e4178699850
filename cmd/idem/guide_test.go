package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/idem-go/idem/cmd/idem/internal/gateway"
	"github.com/idem-go/idem/internal/testenv"
)

func TestFileInTheGuideIsValid(t *testing.T) {
	t.Parallel()
	guide, err := os.ReadFile("../../docs/how-to/run-the-gateway.md")
	testenv.Must(t, err)
	_, rest, found := strings.Cut(string(guide), "```yaml\n")
	example, _, _ := strings.Cut(rest, "```")
	if !found {
		t.Fatal("docs/how-to/run-the-gateway.md contains no configuration file")
	}
	path := filepath.Join(t.TempDir(), "idem.yaml")
	testenv.Must(t, os.WriteFile(path, []byte(example), 0o600))
	c, err := fillUnsetConfig(gateway.Config{Listen: "127.0.0.1:1"}, path)
	testenv.Must(t, err)
	if c.Listen != "127.0.0.1:1" || c.Upstream == "" || len(c.Routes) < 2 || c.Routes[0].Match == "" {
		t.Errorf("the configuration file of the guide was read as %+v", c)
	}
}
