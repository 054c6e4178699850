package gateway_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"sync/atomic"
	"testing"
	"time"

	"github.com/idem-go/idem/internal/testenv"
)

func TestRealClientRepeatsAnUploadAfterACutConnection(t *testing.T) {
	t.Parallel()
	script, err := os.ReadFile("testdata/client.js")
	testenv.Must(t, err)
	for _, program := range []string{"node", "chromium"} {
		t.Run(program, func(t *testing.T) {
			t.Parallel()
			if program == "node" {
				testenv.NeedProgram(t, "node")
			} else {
				testenv.NeedProgram(t, "chromium")
			}

			var payments atomic.Int32
			g := before(t, "", func(w http.ResponseWriter, r *http.Request) { // it knows nothing of keys
				w.Header().Set("Access-Control-Allow-Origin", r.Header.Get("Origin"))
				w.Header().Set("Access-Control-Allow-Credentials", "true")
				if r.Method == http.MethodPost {
					fmt.Fprint(w, "payment ", payments.Add(1))
				}
			})
			address := listen(t, cutFirstResponse(g))
			reports := make(chan string, 1)
			page := listen(t, func(w http.ResponseWriter, r *http.Request) {
				if report, _ := io.ReadAll(r.Body); len(report) > 0 {
					reports <- string(report)
				}
				fmt.Fprintf(w, "<script>%s main(%q, '/')</script>", script, address)
			})

			args := []string{"-e", fmt.Sprintf("%s main(%q, %q)", script, address, page)}
			if program == "chromium" {
				args = []string{
					"--headless", "--no-sandbox", "--disable-gpu", "--disable-background-networking", "--no-proxy-server",
					"--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", "--dump-dom", "--virtual-time-budget=60000", page,
				}
			}
			cmd := exec.CommandContext(t.Context(), program, args...)
			cmd.WaitDelay = 10 * time.Second
			output, err := cmd.CombinedOutput()
			if len(reports) == 0 {
				t.Fatalf("got no report: %v\n%s", err, output)
			}
			if got, want := <-reports, "payment 1,true,key_reused"; got != want || payments.Load() != 1 {
				t.Errorf("got %q after %d payments, want %q after one", got, payments.Load(), want)
			}
		})
	}
}

// cutFirstResponse breaks the connection after h has answered its first POST request.
func cutFirstResponse(h http.Handler) http.HandlerFunc {
	var cut atomic.Bool
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Connection", "close") // on a reused connection, a browser would resend the same bytes itself
		if r.Method == http.MethodPost && !cut.Swap(true) {
			h.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		}
		h.ServeHTTP(w, r)
	}
}
