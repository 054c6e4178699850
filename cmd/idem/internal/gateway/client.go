package gateway

import (
	"errors"
	"io"
	"net/http"
	"os"
	"time"
)

// timeoutRequestBody is a request body whose reads fail if the client sends nothing within readTimeout.
type timeoutRequestBody struct {
	io.ReadCloser

	conn        *http.ResponseController
	readTimeout time.Duration
	state       *requestState
	readEnded   bool
}

func newTimeoutRequestBody(w http.ResponseWriter, body io.ReadCloser, limit time.Duration, c *requestState) *timeoutRequestBody {
	u := &timeoutRequestBody{ReadCloser: body, conn: http.NewResponseController(w), readTimeout: limit, state: c}
	// The deadline is set now, because net/http reads the body before it responds, even if the request is refused unread.
	u.setDeadline(time.Now().Add(limit))
	return u
}

// Read implements [io.Reader].
func (u *timeoutRequestBody) Read(p []byte) (int, error) {
	if u.readEnded { // net/http now reads only to detect a disconnect; a deadline would cancel the request
		return u.ReadCloser.Read(p)
	}
	u.setDeadline(time.Now().Add(u.readTimeout))
	n, err := u.ReadCloser.Read(p)
	u.readEnded = err != nil
	switch {
	case errors.Is(err, io.EOF):
		u.setDeadline(time.Time{})
	case errors.Is(err, os.ErrDeadlineExceeded):
		u.state.uploadStalled.Store(true)
	}
	return n, err
}

func (u *timeoutRequestBody) setDeadline(t time.Time) {
	_ = u.conn.SetReadDeadline(t) // fails only if the connection is closed
}

// uploadHasStalled reports whether the client has stopped sending the body of r.
func uploadHasStalled(r *http.Request) bool {
	c := requestStateFrom(r.Context())
	return c != nil && c.uploadStalled.Load()
}

// timeoutResponseWriter is a response writer whose writes fail if they take longer than writeTimeout. Without that timeout, a
// client that stops reading would block the handler, and the key of its request would stay claimed.
type timeoutResponseWriter struct {
	http.ResponseWriter

	writeTimeout time.Duration
}

// Unwrap gives [http.ResponseController] access to the connection.
func (w timeoutResponseWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// Write implements [http.ResponseWriter].
func (w timeoutResponseWriter) Write(p []byte) (int, error) {
	w.setDeadline(time.Now().Add(w.writeTimeout))
	defer w.setDeadline(time.Time{})
	return w.ResponseWriter.Write(p)
}

// FlushError sends the buffered part of the response. [http.ResponseController] calls it.
func (w timeoutResponseWriter) FlushError() error {
	w.setDeadline(time.Now().Add(w.writeTimeout))
	defer w.setDeadline(time.Time{})
	return http.NewResponseController(w.ResponseWriter).Flush()
}

func (w timeoutResponseWriter) setDeadline(t time.Time) {
	_ = http.NewResponseController(w.ResponseWriter).SetWriteDeadline(t) // fails only if the connection is closed
}
