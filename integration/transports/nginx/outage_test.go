package nginx_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/idem-go/idem/internal/testenv"
)

// instanceEnv makes the test binary serve payments at the address in the variable.
const instanceEnv = "IDEM_TEST_INSTANCE"

// serveInstance prints the key of each payment that it makes. It never responds to one whose key begins
// with "hang".
func serveInstance(address string) error {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	fmt.Fprintln(os.Stdout, "listening")
	return http.Serve(listener, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		key := r.Header.Get("Idempotency-Key")
		fmt.Fprintln(os.Stdout, key)
		if strings.HasPrefix(key, "hang") {
			<-r.Context().Done()
		}
		w.WriteHeader(http.StatusCreated)
	}))
}

// startInstance runs the service in a process that sends its payments' keys to paid.
func startInstance(t *testing.T, address string, paid chan<- string) (kill func()) {
	t.Helper()
	self, err := os.Executable()
	testenv.Must(t, err)
	cmd := exec.CommandContext(t.Context(), self)
	cmd.Env = append(os.Environ(), instanceEnv+"="+address)
	out, err := cmd.StdoutPipe()
	testenv.Must(t, err)
	testenv.Must(t, cmd.Start())
	lines := bufio.NewScanner(out)
	if !lines.Scan() {
		t.Fatal("the instance did not start")
	}

	var reading sync.WaitGroup
	reading.Go(func() {
		for lines.Scan() {
			paid <- lines.Text()
		}
	})
	kill = sync.OnceFunc(func() {
		_ = cmd.Process.Kill()
		reading.Wait()
		_ = cmd.Wait()
	})
	t.Cleanup(kill)
	return kill
}

// listed returns the sorted keys that idem list shows with a status.
func listed(t *testing.T, store, status string) (keys []string) {
	t.Helper()
	program, err := command()
	testenv.Must(t, err)
	out, err := exec.CommandContext(t.Context(), program, "list", "--store", store, "--status", status, "--json", "--limit", "100000").Output()
	testenv.Must(t, err)
	var page struct {
		Records []struct {
			Key string `json:"key"`
		} `json:"records"`
	}
	testenv.Must(t, json.Unmarshal(out, &page))
	for _, r := range page.Records {
		keys = append(keys, r.Key)
	}
	slices.Sort(keys)
	return keys
}

// balancerFromGuide adds the settings at the top of the guide to a plain proxy.
func balancerFromGuide(t *testing.T) string {
	t.Helper()
	return "server { listen 127.0.0.1:9000; location / { proxy_pass http://127.0.0.1:9001; }\n" + fromGuide(t, "proxy_next_upstream") + "}"
}

func TestGuidesFirstSettingsLeaveNothingToSettleWhileTheServiceIsDown(t *testing.T) {
	t.Parallel()
	instance, paid := testenv.Address(t), make(chan string, 1)
	g := gateway(t, balancerWith(t, balancerFromGuide(t), instance, instance), atMostOncePolicy)
	wantAnswer(t, pay(t, g), unavailable)
	startInstance(t, instance, paid)
	wantAnswer(t, pay(t, g), answer{status: http.StatusCreated})
}

func TestEveryPaymentThatAKilledServiceMadeIsListedAndNoneIsFailed(t *testing.T) {
	t.Parallel()
	for name, config := range map[string]string{
		"the guide's balancer":       fromExample(t, ofBalancer),
		"the guide's first settings": balancerFromGuide(t),
		"an ordinary one":            "server { listen 127.0.0.1:9000; location / { proxy_pass http://127.0.0.1:9001; } }",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const answered, cutOff = 40, 60
			instance, paid := testenv.Address(t), make(chan string, answered+cutOff)
			kill := startInstance(t, instance, paid)
			store := "sqlite:" + filepath.Join(t.TempDir(), "records.db")
			g := gateway(t, balancerWith(t, config, instance, instance), atMostOncePolicy, "--store", store)
			for n := range answered {
				wantAnswer(t, payWith(t, g, withKey(fmt.Sprint("pay-", n)), "500"), answer{status: http.StatusCreated})
				<-paid
			}

			var clients sync.WaitGroup
			want := make([]string, 0, cutOff)
			for n := range cutOff {
				clients.Go(func() {
					wantAnswer(t, payWith(t, g, withKey(fmt.Sprint("hang-", n)), "500"), answer{status: http.StatusBadGateway})
				})
				want = append(want, <-paid)
			}
			kill()
			clients.Wait()

			slices.Sort(want)
			if got, failed := listed(t, store, "unknown"), listed(t, store, "failed"); !slices.Equal(got, want) || len(failed) > 0 {
				t.Errorf("got the unknown outcomes %q and the failures %q, want %q and none", got, failed, want)
			}
			wantAnswer(t, payWith(t, g, withKey(want[0]), "500"), unknown)
		})
	}
}

// reloadableNginx has a master process, which the other tests' nginx lacks.
type reloadableNginx struct {
	file string
	log  testenv.Log
	cmd  *exec.Cmd
}

func (n *reloadableNginx) configure(t *testing.T, servers string) {
	t.Helper()
	config := "daemon off; pid nginx.pid; error_log stderr notice; events {}\n" + httpBlock(servers)
	testenv.Must(t, os.WriteFile(n.file, []byte(config), 0o600))
}

// awaitLog waits until count lines of the log contain text.
func (n *reloadableNginx) awaitLog(t *testing.T, count int, text string) {
	t.Helper()
	for began := time.Now(); len(n.log.Lines(text)) < count; time.Sleep(10 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			t.Fatalf("got the log %q, want %q", n.log.Lines(""), text)
		}
	}
}

func startReloadableNginx(t *testing.T, servers string) *reloadableNginx {
	t.Helper()
	testenv.NeedProgram(t, "nginx")
	dir := t.TempDir()
	n := &reloadableNginx{file: filepath.Join(dir, "nginx.conf")}
	n.configure(t, servers)
	n.cmd = exec.CommandContext(t.Context(), "nginx", "-e", "stderr", "-p", dir, "-c", n.file)
	n.cmd.Cancel = func() error { return n.cmd.Process.Signal(syscall.SIGTERM) } // killing the master would leave its worker
	n.cmd.Stderr = &n.log
	testenv.Must(t, n.cmd.Start())
	t.Cleanup(func() { _ = n.cmd.Wait() })
	n.awaitLog(t, 1, "start worker processes")
	return n
}

// reload returns once the old worker has exited.
func (n *reloadableNginx) reload(t *testing.T, servers string) {
	t.Helper()
	const exited = "exited with code 0"
	before := len(n.log.Lines(exited))
	n.configure(t, servers)
	testenv.Must(t, n.cmd.Process.Signal(syscall.SIGHUP))
	n.awaitLog(t, before+1, exited)
}

func TestRollingRestartAsTheGuideDescribesLeavesNoUnknownOutcome(t *testing.T) {
	t.Parallel()
	address, instances := testenv.Address(t), []string{testenv.Address(t), testenv.Address(t)}
	paid := make(chan string)
	var payments atomic.Int64
	go func() {
		for range paid {
			payments.Add(1)
		}
	}()
	defer close(paid)
	kills := []func(){startInstance(t, instances[0], paid), startInstance(t, instances[1], paid)}
	config := strings.NewReplacer("127.0.0.1:9000", address, "127.0.0.1:9001", instances[0], "127.0.0.1:9002", instances[1]).
		Replace(fromExample(t, ofBalancer))
	nginx := startReloadableNginx(t, config)
	store := "sqlite:" + filepath.Join(t.TempDir(), "records.db")
	g := gateway(t, address, atMostOncePolicy, "--store", store)

	var (
		clients    sync.WaitGroup
		sent       atomic.Int64
		isFinished atomic.Bool
	)
	for range 4 {
		clients.Go(func() {
			for !isFinished.Load() {
				wantAnswer(t, payWith(t, g, withKey(fmt.Sprint("pay-", sent.Add(1))), "500"), answer{status: http.StatusCreated})
			}
		})
	}
	for i, instance := range instances {
		nginx.reload(t, strings.Replace(config, "server "+instance, "server "+instance+" down", 1))
		kills[i]()
		kills[i] = startInstance(t, instance, paid)
		nginx.reload(t, config)
	}
	isFinished.Store(true)
	clients.Wait()
	for _, kill := range kills {
		kill()
	}

	if open, failed := listed(t, store, "unknown"), listed(t, store, "failed"); len(open) > 0 || len(failed) > 0 || payments.Load() != sent.Load() {
		t.Errorf("got the unknown outcomes %q, the failures %q, and %d payments, want only %d payments", open, failed, payments.Load(), sent.Load())
	}
}
