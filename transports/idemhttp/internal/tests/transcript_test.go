package tests_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemhttp"
)

// TestTranscriptsInTheGuideAreCorrect runs each command of the guides to HTTP servers and clients.
// It checks that the output contains the lines that the guides show.
func TestTranscriptsInTheGuideAreCorrect(t *testing.T) {
	t.Parallel()
	testenv.NeedProgram(t, "curl")
	guide := readGuide(t, "serve-http.md") + readGuide(t, "write-a-client.md")
	url := serveGuide(t)
	ran := 0
	for block := range strings.SplitSeq(guide, "```console\n") {
		block, _, ok := strings.Cut(block, "```")
		if !ok || !strings.HasPrefix(block, "$ ") {
			continue
		}
		for transcript := range strings.SplitSeq(strings.TrimPrefix(block, "$ "), "\n$ ") {
			command, shown, _ := strings.Cut(transcript, "\n")
			cmd := exec.CommandContext(t.Context(), "bash", "-c", command)
			cmd.Env = append(os.Environ(), "URL="+url)
			out, err := cmd.CombinedOutput()
			testenv.Must(t, err)
			printed := strings.Split(strings.ReplaceAll(string(out), "\r\n", "\n"), "\n")
			for line := range strings.Lines(shown) {
				if line = strings.TrimSpace(line); !slices.Contains(printed, line) {
					t.Errorf("%s\n\tdoes not print %q, but\n%s", command, line, out)
				}
			}
			ran++
		}
	}
	if ran < 3 {
		t.Errorf("the guide contains only %d transcripts", ran)
	}
}

func serveGuide(t *testing.T) string {
	t.Helper()
	op := stores.Operation(t, "payments", memory(t), idem.AtLeastOnce)
	protect, err := idemhttp.New(op, idemhttp.WithoutPrincipal())
	testenv.Must(t, err)
	var id atomic.Int64
	mux := http.NewServeMux()
	mux.Handle("POST /payments", protect(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		n := id.Add(1)
		w.Header().Set("Location", fmt.Sprintf("/payments/%d", n))
		w.WriteHeader(http.StatusCreated)
		fmt.Fprintf(w, `{"id":%d,%s`+"\n", n, strings.TrimPrefix(string(body), "{"))
	})))
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return server.URL
}
