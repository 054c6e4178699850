package idemhttp

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"strconv"
)

// recorder is the [http.ResponseWriter] of a handler. It holds the response back until the
// handler has returned, and records the body up to the limit. If the handler flushes, or writes
// more than the limit, the recorder sends everything that it holds, and from then on forwards
// each write at once.
type recorder struct {
	w     http.ResponseWriter
	limit int
	hold  bool // send nothing before the handler has returned, even if it flushes: the transaction may be rolled back

	header    http.Header // that of w, so that middlewares which have kept w still change the response
	outer     http.Header // copy of header from before the handler ran
	sent      http.Header // copy of header from the moment when the status was written
	sniffed   string      // the type of the part of the body with which the stream began
	status    int
	body      bytes.Buffer
	omitted   bool // the body cannot be stored
	streaming bool // the status was sent to the client
	hijacked  bool
	through   bool  // the handler has ended, and the router answers: writes go to w
	gone      bool  // the client has left
	written   int64 // the length of the body
	closed    bool  // the response is complete: later writes are ignored
	implied   bool  // the handler has begun its body without a status
	wrote     bool  // the handler has called Write
	unwritten bool  // the handler has written nothing, so neither does the recorder
}

func newRecorder(w http.ResponseWriter, limit int, hold bool) recorder {
	return recorder{w: w, limit: limit, hold: hold, header: w.Header(), outer: maps.Clone(w.Header())}
}

// Unwrap gives [http.ResponseController] access to the deadlines and the full duplex mode of w.
func (r *recorder) Unwrap() http.ResponseWriter { return r.w }

// Header implements [http.ResponseWriter].
func (r *recorder) Header() http.Header { return r.header }

// WriteHeader implements [http.ResponseWriter]. It sends informational responses (1xx) at once.
func (r *recorder) WriteHeader(status int) {
	switch {
	case status < 100 || status > 999:
		panic(fmt.Sprintf("idemhttp: the handler has written the invalid status %d", status)) // net/http panics too
	case r.through, r.hijacked: // net/http logs the second as a mistake
		r.w.WriteHeader(status)
	case r.closed:
	case status < 200 && status != http.StatusSwitchingProtocols:
		r.w.WriteHeader(status)
	case r.status == 0:
		r.status, r.sent = status, maps.Clone(r.header)
	}
}

// Write implements [http.ResponseWriter]. It succeeds even if the client has left, because the
// handler must finish its work.
func (r *recorder) Write(p []byte) (int, error) {
	switch {
	case r.hijacked:
		return 0, http.ErrHijacked
	case r.through:
		return r.w.Write(p)
	case r.closed:
		return len(p), nil
	}
	r.implied = r.implied || r.status == 0
	r.wrote = true
	r.implyStatus()
	r.written += int64(len(p))
	if r.hold || !r.omitted {
		r.body.Write(p)
		r.omitted = r.omitted || r.body.Len() > r.limit
	}
	switch {
	case r.hold, !r.omitted && !r.streaming:
		return len(p), nil
	case !r.streaming:
		r.beginStream()
	default:
		r.send(p)
	}
	if r.omitted {
		r.body = bytes.Buffer{}
	}
	return len(p), nil
}

// send sends a part of the body to the client, unless the client has left.
func (r *recorder) send(p []byte) {
	if !r.gone {
		_, err := r.w.Write(p)
		r.gone = err != nil
	}
}

// implyStatus sets the status 200 if the handler has written no status.
func (r *recorder) implyStatus() {
	if r.status == 0 {
		r.WriteHeader(http.StatusOK)
	}
}

// Flush implements [http.Flusher].
func (r *recorder) Flush() { _ = r.FlushError() }

// FlushError sends the response so far. [http.ResponseController] calls it. Under ExactlyOnce,
// FlushError has no effect, because the response must wait for the transaction to end.
func (r *recorder) FlushError() error {
	if r.hold || r.through {
		return nil
	}
	r.implyStatus()
	r.beginStream()
	if r.gone {
		return nil
	}
	err := http.NewResponseController(r.w).Flush()
	if errors.Is(err, http.ErrNotSupported) {
		return err
	}
	r.gone = err != nil
	return nil
}

// CloseNotify returns a channel that never reports that the client has left, because the handler
// continues. The router gin needs this method for its streams.
func (*recorder) CloseNotify() <-chan bool { return nil }

// Hijack implements [http.Hijacker]. The recorder does not see what the handler sends over the
// connection.
func (r *recorder) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	if r.hold || r.streaming {
		return nil, nil, http.ErrNotSupported
	}
	if r.status != 0 {
		r.beginStream()
	}
	conn, rw, err := http.NewResponseController(r.w).Hijack()
	if err == nil {
		r.hijacked, r.omitted = true, true
		r.status, r.sent = http.StatusSwitchingProtocols, maps.Clone(r.header) // duplicates learn that there is no response
	}
	return conn, rw, err
}

// discard drops the response, so that another one can be written. It returns false if the client
// already has the status.
func (r *recorder) discard() bool {
	if r.streaming || r.hijacked {
		return false
	}
	revert(r.header, r.outer)
	r.sent, r.status, r.written = nil, 0, 0
	r.omitted, r.implied, r.wrote, r.unwritten = false, false, false, false
	r.body.Reset()
	return true
}

// beginStream sends the status and the body so far while the handler is still running.
func (r *recorder) beginStream() {
	if r.streaming {
		return
	}
	r.streaming = true
	r.sniffed = r.sniffedType()
	r.sendAll()
}

// sendAll sends what the recorder holds, with the calls that the handler has made. What the handler has done to the
// header after its status is not sent, except for trailers, but earlier middlewares see it.
func (r *recorder) sendAll() {
	late := changesBetween(r.sent, r.header)
	revert(r.header, r.sent)
	if !r.implied {
		r.w.WriteHeader(r.status)
	}
	if r.wrote {
		r.send(r.body.Bytes())
	} else {
		writeHeaderNow(r.w)
	}
	late.applyTo(r.header)
}

// writeHeaderNow makes a writer send its status, if it waits for the body as gin's does.
func writeHeaderNow(w http.ResponseWriter) {
	if lazy, ok := w.(interface{ WriteHeaderNow() }); ok {
		lazy.WriteHeaderNow()
	}
}

// leaveUnwritten ends the response without sending it, because the router or the server does that.
func (r *recorder) leaveUnwritten() {
	r.implyStatus()
	r.unwritten = true
}

// end completes the response after the handler has returned, so that it can be stored.
func (r *recorder) end() {
	if r.status == 0 {
		r.leaveUnwritten()
	}
}

// missing returns how much of the body the handler has not written, according to its Content-Length. known is
// false if there is no valid Content-Length.
func (r *recorder) missing() (n int64, known bool) {
	length := r.sent.Get("Content-Length")
	switch {
	case r.status < http.StatusOK, r.status == http.StatusNoContent, r.status == http.StatusNotModified:
		return 0, true
	case length == "":
		return 0, false
	}
	announced, err := strconv.ParseInt(length, 10, 64)
	return announced - r.written, err == nil
}

// complete reports whether the client already has the whole response.
func (r *recorder) complete() bool {
	if r.hijacked || !r.streaming {
		return r.hijacked
	}
	n, known := r.missing()
	return known && n <= 0
}

// finish sends the rest of the response.
func (r *recorder) finish() {
	if !r.hijacked && !r.through && !r.streaming && !r.unwritten {
		r.sendAll() // a client that has left sends the request again
	}
}

// sniffedType returns the type that net/http gives to the body, or "" if it gives none.
func (r *recorder) sniffedType() string {
	if _, set := r.sent["Content-Type"]; set || r.sent.Get("Content-Encoding") != "" || r.body.Len() == 0 {
		return ""
	}
	return http.DetectContentType(r.body.Bytes())
}

// bodyType returns the type that the client has been told although the handler has set none, or "".
func (r *recorder) bodyType() string {
	if r.streaming {
		return r.sniffed
	}
	return r.sniffedType()
}
