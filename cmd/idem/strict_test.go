package main

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

func configFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "idem.yaml")
	testenv.Must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func TestStrictIsAcceptedButHidden(t *testing.T) {
	t.Parallel()
	p := start(t, "--upstream", upstream(t), "--strict", "--config", configFile(t, "strict: true"))
	if a := p.post("/pay", "k", "500"); a.status != http.StatusCreated {
		t.Errorf("got %+v, want the status 201", a)
	}
	if help := command(t, "serve", "--help"); help.status != exitDone || strings.Contains(help.stdout, "strict") {
		t.Errorf("got %+v, want help that doesn't mention strict", help)
	}
}

func TestStrictCannotBeTurnedOff(t *testing.T) {
	t.Parallel()
	off := configFile(t, "strict: false")
	for _, args := range [][]string{{"--strict=false"}, {"--config", off}, {"--config", off, "--strict"}} {
		got := command(t, append([]string{"serve"}, args...)...)
		if got.status != exitFailed || !strings.Contains(got.stderr, "remove the setting") {
			t.Errorf("%q: got %+v, want a refusal that says what to do", args, got)
		}
	}
}
