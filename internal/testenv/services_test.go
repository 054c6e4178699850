package testenv_test

import (
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

// runServices runs a command line that calls scripts/services. The script gets its own set of
// servers, and doesn't see the variables of the shared ones.
func runServices(t *testing.T, env []string, commandLine ...string) (string, error) {
	t.Helper()
	// Cleanup functions run after the test's context is canceled.
	cmd := exec.CommandContext(context.WithoutCancel(t.Context()), commandLine[0], commandLine[1:]...)
	cmd.Env = append([]string{"HOME=" + os.Getenv("HOME"), "IDEM_SERVICES_SET=" + t.Name()}, env...)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

const servicesScript = "../../scripts/services"

func TestServerStartsAndStopsWithoutThePtraceCapability(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it starts a server")
	testenv.Backend(t, testenv.Redis)
	if exec.CommandContext(t.Context(), "setpriv", "--bounding-set=-sys_ptrace", "--reuid=65534", "true").Run() != nil {
		t.Skip("only root on Linux runs the servers as another user")
	}
	env := []string{"PATH=" + os.Getenv("PATH")}
	services := func(verb string) string {
		out, err := runServices(t, env, "setpriv", "--bounding-set=-sys_ptrace", servicesScript, verb, "redis")
		if err != nil {
			t.Fatalf("services %s: %v\n%s", verb, err, out)
		}
		return out
	}
	t.Cleanup(func() { services("down") })

	services("up")
	_, address, _ := strings.Cut(services("env"), "=")
	address = strings.Trim(address, "'\n")
	if !isListening(t, address) {
		t.Fatalf("after up, nothing listens on %q", address)
	}

	services("down")
	if isListening(t, address) {
		t.Errorf("after down, the server still listens on %s", address)
	}
}

func isListening(t *testing.T, address string) bool {
	t.Helper()
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", address)
	if err != nil {
		return false
	}
	testenv.Must(t, conn.Close())
	return true
}

func TestServicesOnMacOSUseDockerOrSayWhatIsMissing(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it needs the bash that scripts/services requires")
	for name, test := range map[string]struct {
		docker  string // the body of a fake docker command, if there is one
		missing string
	}{
		"no Docker":     {missing: "install Docker."},
		"no Compose":    {docker: `[ "$1" != compose ]`, missing: "install Docker's Compose plugin"},
		"stopped":       {docker: `[ "$1" != info ]`, missing: "start Docker"},
		"failing image": {docker: `[[ " $* " != *" up "* ]]`, missing: "`docker compose up` reported"},
		"running":       {docker: "true"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			env := macOSEnvironment(t, test.docker)
			t.Cleanup(func() { _, _ = runServices(t, env, servicesScript, "down", "redis") })

			out, err := runServices(t, env, servicesScript, "up", "redis")
			switch {
			case test.missing == "" && err != nil:
				t.Errorf("got %v, want a container:\n%s", err, out)
			case test.missing != "" && (err == nil || !strings.Contains(out, test.missing)):
				t.Errorf("got %v, want a failure with %q:\n%s", err, test.missing, out)
			}
		})
	}
}

// macOSEnvironment returns variables with which bash lacks timeout, setsid, and flock, and uname
// reports macOS.
func macOSEnvironment(t *testing.T, docker string) []string {
	t.Helper()
	dir := t.TempDir()
	for name := range strings.FieldsSeq("bash awk cat cksum cut df dirname grep id mkdir rm rmdir touch") {
		program, err := exec.LookPath(name)
		testenv.Must(t, err)
		testenv.Must(t, os.Symlink(program, filepath.Join(dir, name)))
	}

	fakes := "uname() { echo Darwin; }\n"
	fakes += "useradd() { :; }\n"
	if docker != "" {
		fakes += "docker() { " + docker + "; }\n"
	}
	fakesFile := filepath.Join(dir, "fakes.sh")
	testenv.Must(t, os.WriteFile(fakesFile, []byte(fakes), 0o600))
	return []string{"PATH=" + dir, "BASH_ENV=" + fakesFile}
}
