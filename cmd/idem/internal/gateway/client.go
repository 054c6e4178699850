package gateway

import (
	"errors"
	"io"
	"net/http"
	"os"
	"time"
)

// timeoutRequestBody fails a read if the client sends nothing for readTimeout. The deadline is
// renewed on each read, so a slow upload succeeds as long as it makes progress.
type timeoutRequestBody struct {
	io.ReadCloser

	conn        *http.ResponseController
	readTimeout time.Duration
	state       *requestState
	readEnded   bool
}

func newTimeoutRequestBody(w http.ResponseWriter, body io.ReadCloser, limit time.Duration, c *requestState) *timeoutRequestBody {
	u := &timeoutRequestBody{ReadCloser: body, conn: http.NewResponseController(w), readTimeout: limit, state: c}
	// Set a deadline before the first Read, because net/http drains the body before responding,
	// even if the request is refused unread.
	u.setDeadline(time.Now().Add(limit))
	return u
}

// Read implements [io.Reader].
func (u *timeoutRequestBody) Read(p []byte) (int, error) {
	// Once the body ends, net/http reads only to detect a disconnect, and a deadline would cancel
	// the request.
	if u.readEnded {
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

// uploadHasStalled reports whether reading r's body timed out, which is the client's fault rather
// than the service's.
func uploadHasStalled(r *http.Request) bool {
	c := requestStateFrom(r.Context())
	return c != nil && c.uploadStalled.Load()
}

// timeoutResponseWriter fails any write that takes longer than writeTimeout. Otherwise, a client
// that stops reading would block the handler and keep its key claimed.
type timeoutResponseWriter struct {
	http.ResponseWriter

	writeTimeout time.Duration
}

// Unwrap lets [http.ResponseController] reach the connection.
func (w timeoutResponseWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// Write implements [http.ResponseWriter].
func (w timeoutResponseWriter) Write(p []byte) (int, error) {
	w.setDeadline(time.Now().Add(w.writeTimeout))
	defer w.setDeadline(time.Time{})
	return w.ResponseWriter.Write(p)
}

// FlushError applies the write timeout to flushes too. [http.ResponseController] calls it.
func (w timeoutResponseWriter) FlushError() error {
	w.setDeadline(time.Now().Add(w.writeTimeout))
	defer w.setDeadline(time.Time{})
	return http.NewResponseController(w.ResponseWriter).Flush()
}

func (w timeoutResponseWriter) setDeadline(t time.Time) {
	_ = http.NewResponseController(w.ResponseWriter).SetWriteDeadline(t) // fails only if the connection is closed
}
