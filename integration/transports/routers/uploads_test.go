package routers_test

import (
	"bytes"
	"io"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/suites/rules"
	"github.com/idem-go/idem/transports/idemhttp"
)

// onNetHTTP has the routers whose requests come from net/http's server. Fiber parses uploads
// itself.
var onNetHTTP = map[string]builder{
	"net/http":  func(protect rules.Middleware, fn http.Handler) http.Handler { return protect(fn) },
	"idemgin":   through("idemgin", nil),
	"idemecho4": through("idemecho4", nil),
	"idemecho5": through("idemecho5", nil),
}

func TestTemporaryFilesOfAnUploadLastExactlyAsLongAsItsRequest(t *testing.T) {
	for router, build := range onNetHTTP {
		for name, c := range map[string]struct {
			guarantee      idem.Guarantee
			key            string
			conflicts      int
			parsedEarlier  bool
			parsedByOption bool
		}{
			"with a key":                        {guarantee: idem.AtLeastOnce, key: "k"},
			"without a key":                     {guarantee: idem.AtLeastOnce},
			"without a key, in a transaction":   {guarantee: idem.ExactlyOnce},
			"after reruns":                      {guarantee: idem.ExactlyOnce, key: "k", conflicts: 2},
			"after reruns, parsed earlier":      {guarantee: idem.ExactlyOnce, conflicts: 2, parsedEarlier: true},
			"after reruns, parsed by an option": {guarantee: idem.ExactlyOnce, key: "k", conflicts: 2, parsedByOption: true},
		} {
			t.Run(router+"/"+name, func(t *testing.T) {
				store := &ledger{conflicts: c.conflicts}
				store.Driver, store.db = allstores.SQL(t, testenv.SQLite)
				uploads, err := idem.New("uploads", store, c.guarantee, idem.WithLogger(new(testenv.Log).Logger()))
				testenv.Must(t, err)
				protect, err := idemhttp.New(uploads, idemhttp.WithOptionalKey(), idemhttp.WithPrincipal(func(r *http.Request) (string, error) {
					if c.parsedByOption {
						wantUploadOnDisk(t, r)
					}
					return "ann", nil
				}))
				testenv.Must(t, err)
				temporary := t.TempDir()
				t.Setenv("TMPDIR", temporary)

				runs := 0
				app := build(protect, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					runs++
					idemsql.Tx(r.Context())
					wantUploadOnDisk(t, r)
					w.WriteHeader(http.StatusCreated)
				}))
				server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					if c.parsedEarlier {
						wantUploadOnDisk(t, r)
					}
					app.ServeHTTP(w, r)
				}))
				upload(t, server, c.key)
				server.Close() // waits for the server to finish the request

				wantRuns := 1 + c.conflicts
				if router == "idemgin" { // gin can't run a chain twice
					wantRuns = 1
				}
				if left, err := os.ReadDir(temporary); len(left) > 0 || err != nil || runs != wantRuns {
					t.Errorf("got the files %v (%v) after %d runs, want none after %d", left, err, runs, wantRuns)
				}
			})
		}
	}
}

func wantUploadOnDisk(t *testing.T, r *http.Request) {
	t.Helper()
	if err := r.ParseMultipartForm(1); err != nil {
		t.Error(err)
		return
	}
	file, _, err := r.FormFile("scan")
	if err != nil {
		t.Error(err)
		return
	}
	defer file.Close()
	if _, onDisk := file.(*os.File); !onDisk {
		t.Errorf("the upload is a %T, want a temporary file", file)
	}
}

func upload(t *testing.T, server *httptest.Server, key string) {
	t.Helper()
	var body bytes.Buffer
	form := multipart.NewWriter(&body)
	part, err := form.CreateFormFile("scan", "scan.png")
	testenv.Must(t, err)
	_, err = io.WriteString(part, "more than one byte")
	testenv.Must(t, err)
	testenv.Must(t, form.Close())

	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, server.URL+"/scans", &body)
	testenv.Must(t, err)
	r.Header.Set("Content-Type", form.FormDataContentType())
	if key != "" {
		r.Header.Set("Idempotency-Key", key)
	}
	res, err := server.Client().Do(r)
	testenv.Must(t, err)
	testenv.Must(t, res.Body.Close())
}
