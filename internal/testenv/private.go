package testenv

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// Private is a server that only one test uses, so that the test may kill it or change its settings.
type Private struct {
	DSN string // as [Backend] returns it

	tb   testing.TB
	name Name
	set  string // the name of the set of servers in scripts/services
}

var exported = regexp.MustCompile(`(?m)^export IDEM_TEST_[A-Z]+='(.*)'$`)

// NewPrivate starts a server with scripts/services, the same script that is used for the shared
// servers.
func NewPrivate(tb testing.TB, name Name) *Private {
	tb.Helper()
	Backend(tb, name)
	p := &Private{tb: tb, name: name, set: tb.Name()}
	p.services("down") // stops the server of an interrupted run
	tb.Cleanup(func() { p.services("down") })
	p.Up()
	return p
}

// Up starts the server, or starts it again.
func (p *Private) Up() {
	p.tb.Helper()
	p.services("up")
	m := exported.FindStringSubmatch(p.services("env"))
	if m == nil {
		p.tb.Fatalf("scripts/services did not return the address of %s", p.name)
	}
	p.DSN = m[1]
}

// InContainer reports whether the server runs in a container, which loses its data when it is
// killed.
func (p *Private) InContainer() bool {
	p.tb.Helper()
	return strings.Contains(p.services("status"), "container")
}

// Kill stops the server abruptly, without a clean shutdown.
func (p *Private) Kill() {
	p.tb.Helper()
	p.services("kill")
}

// services runs the script.
func (p *Private) services(verb string) string {
	p.tb.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, p.script(), verb, string(p.name))
	for _, v := range os.Environ() {
		if !strings.HasPrefix(v, "IDEM_TEST_") { // otherwise the script would use the shared server
			cmd.Env = append(cmd.Env, v)
		}
	}
	cmd.Env = append(cmd.Env, "IDEM_SERVICES_SET="+p.set)
	out, err := cmd.CombinedOutput()
	if err != nil {
		p.tb.Fatalf("scripts/services %s %s: %v\n%s", verb, p.name, err, out)
	}
	return string(out)
}

// script returns the path of scripts/services, which is in a folder above that of the test.
func (p *Private) script() string {
	p.tb.Helper()
	folder, err := os.Getwd()
	Must(p.tb, err)
	for ; folder != filepath.Dir(folder); folder = filepath.Dir(folder) {
		script := filepath.Join(folder, "scripts", "services")
		if _, err := os.Stat(script); err == nil {
			return script
		}
	}
	p.tb.Fatal("the test does not run in a checkout: scripts/services is missing")
	return ""
}
