package idemgin

import (
	"bufio"
	"io"
	"net"
	"net/http"

	"github.com/gin-gonic/gin"
)

// writer implements gin.ResponseWriter. Like gin's own, it keeps the status until the body begins.
type writer struct {
	http.ResponseWriter

	status    int
	hasStatus bool // WriteHeader was called
	size      int
}

// unwritten is the value of writer.size before the status is written.
const unwritten = -1

func (w *writer) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w *writer) Status() int { return w.status }

func (w *writer) Size() int { return w.size }

func (w *writer) Written() bool { return w.size != unwritten }

func (w *writer) WriteHeader(status int) {
	if status > 0 && !w.Written() {
		w.status, w.hasStatus = status, true
		if outer, ok := w.ResponseWriter.(gin.ResponseWriter); ok { // true after the run, when finish has put gin's writer here
			outer.WriteHeader(status)
		}
	}
}

func (w *writer) WriteHeaderNow() {
	if !w.Written() {
		w.size = 0
		w.ResponseWriter.WriteHeader(w.status)
	}
}

func (w *writer) Write(p []byte) (int, error) {
	w.WriteHeaderNow()
	n, err := w.ResponseWriter.Write(p)
	w.size += n
	return n, err
}

func (w *writer) WriteString(s string) (int, error) {
	w.WriteHeaderNow()
	n, err := io.WriteString(w.ResponseWriter, s)
	w.size += n
	return n, err
}

func (w *writer) Flush() {
	w.WriteHeaderNow()
	_ = http.NewResponseController(w.ResponseWriter).Flush()
}

func (w *writer) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buffered, err := http.NewResponseController(w.ResponseWriter).Hijack()
	if err == nil {
		w.size = max(w.size, 0)
	}
	return conn, buffered, err
}

// CloseNotify never reports that the client has disconnected, because the handler continues.
func (*writer) CloseNotify() <-chan bool { return nil }

func (*writer) Pusher() http.Pusher { return nil }
