package idemhttp

import (
	"bytes"
	"errors"
	"io"
	"mime"
	"net/http"
	"strings"

	"github.com/idem-go/idem/internal/errs"
)

var bodyTooLarge = &refusal{status: http.StatusRequestEntityTooLarge, code: "body_too_large"}

var errConsumed = errors.New("the body was read before this middleware: put the middleware around what reads the body")

// body is a request body that was read to its end. It can be read again.
type body struct {
	bytes.Reader

	all   []byte
	given bool // the handler has received this body
}

func newBody(all []byte) *body {
	b := &body{all: all}
	b.Reset(all)
	return b
}

// Close implements [io.Closer].
func (*body) Close() error { return nil }

// bodyOf returns the bytes that readBody has read.
func bodyOf(r *http.Request) []byte {
	if b, ok := r.Body.(*body); ok {
		return b.all
	}
	return nil
}

// rewind makes the body readable from its beginning. If a handler has already received the body,
// rewind replaces it by a new one, because that handler may have left a goroutine that still
// reads the old one.
func rewind(r *http.Request) {
	b, ok := r.Body.(*body)
	switch {
	case !ok:
	case b.given:
		r.Body = newBody(b.all)
	default:
		b.given = true
		b.Reset(b.all)
	}
}

// readBody reads the whole body, so that it can be compared with another request's and the
// handler can still read it.
func (m *middleware) readBody(r *http.Request) *refusal {
	if _, ok := r.Body.(*body); ok || r.Body == nil || r.Body == http.NoBody {
		return nil
	}
	if r.ContentLength > m.maxBody {
		return bodyTooLarge
	}
	all, err := readAll(r.Body, r.ContentLength, m.maxBody)
	if _, tooLarge := errs.As[*http.MaxBytesError](err); tooLarge { // also for the limit of another middleware
		return bodyTooLarge
	}
	if err != nil { // the client has left, or another middleware cannot decode what it sent
		return &refusal{status: http.StatusBadRequest, code: "body_unreadable"}
	}
	if len(all) == 0 && (r.ContentLength > 0 || r.PostForm != nil) { // another middleware has read the body
		if !isForm(r.Header) || r.PostForm == nil {
			return m.misconfigured(r, "", errConsumed)
		}
		all = []byte(r.PostForm.Encode())
	}
	r.Body = newBody(all)
	r.ContentLength, r.TransferEncoding = int64(len(all)), nil
	return nil
}

// maxPiece is how much memory a body gets ahead of the bytes that have arrived. Its announced length may be false.
const maxPiece = 32 << 10

// readAll reads src until its end. After more than limit bytes, it returns an [*http.MaxBytesError].
// expected is the probable length, or -1. A long body is read in pieces that are joined once,
// because a growing slice would be copied many times.
func readAll(src io.Reader, expected, limit int64) ([]byte, error) {
	var full [][]byte
	piece := make([]byte, 0, min(max(expected, 0), maxPiece-1)+1) // one more byte, to find the end
	for total := int64(0); ; {
		if len(piece) == cap(piece) {
			full = append(full, piece)
			piece = make([]byte, 0, min(max(total, bytes.MinRead), maxPiece))
		}
		n, err := src.Read(piece[len(piece):cap(piece)])
		piece = piece[:len(piece)+n]
		total += int64(n)
		switch {
		case total > limit:
			return nil, &http.MaxBytesError{Limit: limit}
		case errors.Is(err, io.EOF) && full == nil:
			return piece, nil
		case errors.Is(err, io.EOF):
			return bytes.Join(append(full, piece), nil), nil
		case err != nil:
			return nil, err
		}
	}
}

func isForm(h http.Header) bool {
	kind, _, err := mime.ParseMediaType(h.Get("Content-Type"))
	return err == nil && kind == "application/x-www-form-urlencoded"
}

// firstOf returns the first value of a header, or "". Unlike [http.Header.Get], it spends no time on the name.
func firstOf(values []string) string {
	if len(values) == 0 {
		return ""
	}
	return values[0]
}

func isJSON(h http.Header) bool {
	kind := firstOf(h["Content-Type"])
	if firstOf(h["Content-Encoding"]) != "" {
		return false
	}
	if kind == "application/json" {
		return true // the usual case; parsing the type would cost more
	}
	kind, _, err := mime.ParseMediaType(kind)
	return err == nil && (kind == "application/json" || strings.HasSuffix(kind, "+json"))
}
