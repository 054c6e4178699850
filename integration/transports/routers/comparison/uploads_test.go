package comparison_test

import (
	"bytes"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	fiber2 "github.com/gofiber/fiber/v2"
	fiber3 "github.com/gofiber/fiber/v3"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/internal/testenv/suites/rules"
	"github.com/idem-go/idem/transports/idemfiber2"
	"github.com/idem-go/idem/transports/idemfiber3"
	"github.com/idem-go/idem/transports/idemhttp"
)

// uploader sends a request to a server.
type uploader func(*http.Request) (*http.Response, error)

// fiberServers parse the bytes of each request as they do in production. With raw, they leave
// uploads unparsed.
var fiberServers = map[string]func(protect rules.Middleware, raw bool) uploader{
	"idemfiber2": func(protect rules.Middleware, raw bool) uploader {
		app := fiber2.New(fiber2.Config{DisablePreParseMultipartForm: raw})
		app.Post("/orders", idemfiber2.Middleware(protect), func(c *fiber2.Ctx) error {
			_, err := c.MultipartForm()
			return err
		})
		return func(r *http.Request) (*http.Response, error) { return app.Test(r, -1) }
	},
	"idemfiber3": func(protect rules.Middleware, raw bool) uploader {
		app := fiber3.New(fiber3.Config{DisablePreParseMultipartForm: raw})
		app.Post("/orders", idemfiber3.Middleware(protect), func(c fiber3.Ctx) error {
			_, err := c.MultipartForm()
			return err
		})
		return func(r *http.Request) (*http.Response, error) { return app.Test(r, fiber3.TestConfig{}) }
	},
}

// upload sends a form, and returns the status. Each field is written as name=value; "@" before the
// value makes it a file.
func (send uploader) upload(t *testing.T, fields ...string) int {
	t.Helper()
	var body bytes.Buffer
	form := multipart.NewWriter(&body)
	for _, field := range fields {
		name, value, _ := strings.Cut(field, "=")
		content, isFile := strings.CutPrefix(value, "@")
		if !isFile {
			testenv.Must(t, form.WriteField(name, value))
			continue
		}
		file, err := form.CreateFormFile(name, "scan.pdf")
		testenv.Must(t, err)
		testenv.Must(t, testenv.ErrorOf(file.Write([]byte(content))))
	}
	testenv.Must(t, form.Close())

	r := httptest.NewRequest(http.MethodPost, "/orders", &body)
	r.Header.Set("Content-Type", form.FormDataContentType())
	r.Header.Set("Idempotency-Key", "k")
	res, err := send(r)
	testenv.Must(t, err)
	testenv.Must(t, res.Body.Close())
	return res.StatusCode
}

func eachFiber(t *testing.T, test func(t *testing.T, serve func(raw bool) uploader)) {
	t.Helper()
	for name, server := range fiberServers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			protect, err := idemhttp.New(stores.Operation(t, "orders", stores.Memory(t), idem.AtLeastOnce), idemhttp.WithoutPrincipal())
			testenv.Must(t, err)
			test(t, func(raw bool) uploader { return server(protect, raw) })
		})
	}
}

func TestFiberRecognisesAnUploadWithLists(t *testing.T) {
	t.Parallel()
	eachFiber(t, func(t *testing.T, serve func(raw bool) uploader) {
		t.Helper()
		send := serve(false)
		order := func(first, second string) int {
			return send.upload(t, "note=fragile", "tags=a", "tags[]=b",
				"items[][id]="+first, "items[][count]=2", "items[][price]=300", "items[][front]=@1", "items[][back]=@2", "items[][id]="+second)
		}
		for try := range 60 {
			if got := order("7", "8"); got != http.StatusOK {
				t.Fatalf("try %d: got the status %d, want 200", try, got)
			}
		}
		if got := order("8", "7"); got != http.StatusUnprocessableEntity {
			t.Errorf("for other items: got the status %d, want 422", got)
		}
	})
}

func TestFiberComparesTheOrderOfAListIfItKeepsTheBody(t *testing.T) {
	t.Parallel()
	eachFiber(t, func(t *testing.T, serve func(raw bool) uploader) {
		t.Helper()
		send := serve(true)
		send.upload(t, "items[][id]=7", "items[][count]=2", "items[][id]=8")
		if got := send.upload(t, "items[][id]=7", "items[][id]=8", "items[][count]=2"); got != http.StatusUnprocessableEntity {
			t.Errorf("got the status %d, want 422", got)
		}
	})
}

func TestUploadWithoutListsHasOneFingerprintWhetherFiberParsesItOrNot(t *testing.T) {
	t.Parallel()
	eachFiber(t, func(t *testing.T, serve func(raw bool) uploader) {
		t.Helper()
		for _, raw := range []bool{true, false} {
			if got := serve(raw).upload(t, "scan=@1", "note=fragile", "b=2", "b=1"); got != http.StatusOK {
				t.Errorf("raw: %t: got the status %d, want 200", raw, got)
			}
		}
	})
}
