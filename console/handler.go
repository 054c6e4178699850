package console

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"path"
	"strings"

	"github.com/idem-go/idem/internal/admin"
)

// handler serves the pages. Its settings do not change after [New].
type handler struct {
	store       *admin.Store
	logger      *slog.Logger
	authorize   func(*http.Request) (string, error) // nil if the console is read-only
	showResults bool

	submissions submissions
}

// response is the result of handling a request: a page, or a redirect to another page.
type response struct {
	status   int    // 0 means 200
	redirect string // the URL to open instead of rendering a page
	template string
	title    string
	data     any
	address  string // where the browser finds the page again, if that's not the request's URL
}

// assetPaths maps the files that the pages load to their paths in assets.
var assetPaths = map[string]string{"style.css": "assets/style.css", "console.js": "assets/console.js"}

// contentSecurityPolicy allows the pages to load only their own files, and keeps other sites from
// framing them.
const contentSecurityPolicy = "default-src 'none'; style-src 'self'; script-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"

// ServeHTTP implements [http.Handler]. The last element of the path selects the page, and all links
// are relative, so the console works below any path.
func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	header := w.Header()
	header.Set("Content-Security-Policy", contentSecurityPolicy)
	header.Set("X-Content-Type-Options", "nosniff")
	header.Set("Referrer-Policy", "same-origin") // the console's URLs contain keys
	_, name := path.Split(r.URL.Path)
	if file := assetPaths[name]; file != "" {
		http.ServeFileFS(w, r, assets, file)
		return
	}
	header.Set("Cache-Control", "no-store")
	res, err := h.route(w, r, name)
	if err != nil {
		res = h.errorPage(r.Context(), err)
	}
	if res.redirect != "" {
		// http.Redirect would build an absolute path from r.URL.Path, which is incomplete behind
		// http.StripPrefix.
		header.Set("Location", res.redirect)
		w.WriteHeader(http.StatusSeeOther)
		return
	}
	h.write(w, r, res)
}

func (h *handler) route(w http.ResponseWriter, r *http.Request, name string) (response, error) {
	if r.Method == http.MethodPost {
		r.Body = http.MaxBytesReader(w, r.Body, maxFormSize)
		if err := r.ParseForm(); err != nil {
			return messagePage(http.StatusBadRequest, "Cannot read the form", err.Error()), nil
		}
		switch name {
		case "change":
			return h.handleChangeForm(r)
		case deadLettersPage.path:
			return h.applyBulkRetry(r, deadLettersPage)
		case unfinishedPage.path:
			return h.applyBulkRetry(r, unfinishedPage)
		}
	} else {
		switch name {
		case "":
			return h.overview(r)
		case "records":
			return h.list(r)
		case "record":
			return h.record(r)
		case deadLettersPage.path:
			return h.showBulkRetry(r, deadLettersPage, "")
		case unfinishedPage.path:
			return h.showBulkRetry(r, unfinishedPage, "")
		case "next":
			return h.nextRecord(r)
		case "step-key":
			return showStepKey(r), nil
		}
	}
	return messagePage(http.StatusNotFound, "Page not found", "Choose a page from the links above."), nil
}

// maxFormSize limits a submitted form, in bytes. It leaves room for a result.
const maxFormSize = 4 << 20

func (h *handler) write(w http.ResponseWriter, r *http.Request, res response) {
	var body bytes.Buffer
	err := templates[res.template].ExecuteTemplate(&body, "layout.html", struct {
		Title, Page, Address string
		Data                 any
	}{res.title, res.template, res.address, res.data})
	if err != nil {
		h.logger.ErrorContext(r.Context(), "idem: console failed to render a page", "page", res.template, "error", err)
		http.Error(w, "Cannot render the page. See the server's log for details.", http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	if res.status != 0 {
		w.WriteHeader(res.status)
	}
	_, _ = body.WriteTo(w) // an error means that the client has disconnected
}

// messagePage returns a page with a heading and a sentence.
func messagePage(status int, title, text string) response {
	return response{status: status, template: "message", title: title, data: text}
}

// errorPage returns the page to show for err. Store errors are only logged, because they can reveal
// server and user names.
func (h *handler) errorPage(ctx context.Context, err error) response {
	switch {
	case errors.Is(err, admin.ErrNotFound):
		return messagePage(http.StatusNotFound, "Record not found",
			"The function may still have run. Check the key and scopes, or whether the record expired or was deleted.")
	case errors.Is(err, errors.ErrUnsupported):
		return messagePage(http.StatusNotImplemented, "Not supported by this store", errorSentence(err))
	case ctx.Err() == nil:
		h.logger.ErrorContext(ctx, "idem: console failed to read or change a record", "error", err)
	}
	return messagePage(http.StatusServiceUnavailable, "Store request failed",
		"See the server's log for details. If you were changing a record, check it again, because the change may have been applied.")
}

// errorSentence capitalizes an error message and ends it with a period.
func errorSentence(err error) string {
	text := err.Error()
	return strings.ToUpper(text[:min(1, len(text))]) + strings.TrimSuffix(text[min(1, len(text)):], ".") + "."
}

// authorizedUser returns the user's name if they may change records, or else a sentence explaining
// why they can't.
func (h *handler) authorizedUser(r *http.Request) (name, refusal string) {
	if h.authorize == nil {
		return "", "This console is read-only."
	}
	name, err := h.authorize(r)
	switch {
	case err != nil:
		return "", "You cannot change records: " + err.Error()
	case strings.TrimSpace(name) == "":
		return "", "You cannot change records because the console has no name for you to put in the audit log."
	}
	return name, ""
}
