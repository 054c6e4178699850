package comparison_test

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"net/http"
	"sync"
	"time"

	"github.com/gin-gonic/gin"
)

// ginTimeout stands in for the timeout of gin-contrib, which not every module proxy has. It runs
// the rest of the chain in another goroutine, and holds the response back. If the time runs out
// first, respond answers instead, and the chain goes on without a client.
func ginTimeout(limit time.Duration, respond gin.HandlerFunc) gin.HandlerFunc {
	return ginTimeoutWithContext(func() (context.Context, context.CancelFunc) { return context.WithTimeout(context.Background(), limit) }, respond)
}

// ginTimeoutWithContext is like [ginTimeout], but a request's time runs out when the context from
// limit is done.
func ginTimeoutWithContext(limit func() (context.Context, context.CancelFunc), respond gin.HandlerFunc) gin.HandlerFunc {
	return func(c *gin.Context) {
		limited, cancel := limit()
		defer cancel()
		client := c.Writer
		late := c.Copy()
		late.Writer = client
		held := &heldResponse{ResponseWriter: client, header: http.Header{}}
		c.Writer = held

		ended := make(chan any, 1) // gets the value of a panic, or nil
		go func() {
			defer func() { ended <- recover() }()
			c.Next()
		}()

		select {
		case cause := <-ended:
			c.Writer = client
			if cause != nil {
				panic(cause)
			}
			held.send()
		case <-limited.Done():
			held.drop()
			respond(late)
			c.AbortWithStatus(http.StatusRequestTimeout)
		}
	}
}

// heldResponse keeps a response until it is sent or dropped. Unlike the writer of gin, it keeps the
// first status.
type heldResponse struct {
	gin.ResponseWriter

	header http.Header

	mu      sync.Mutex
	status  int
	body    bytes.Buffer
	dropped bool
}

func (h *heldResponse) Header() http.Header { return h.header }

func (h *heldResponse) WriteHeader(status int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.dropped && status > 0 && h.status == 0 {
		h.status = status
	}
}

func (h *heldResponse) WriteHeaderNow() {}

func (h *heldResponse) Write(p []byte) (int, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.dropped {
		return 0, nil
	}
	return h.body.Write(p)
}

func (h *heldResponse) WriteString(s string) (int, error) { return fmt.Fprint(h, s) }

func (h *heldResponse) Status() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.status == 0 || h.dropped {
		return h.ResponseWriter.Status()
	}
	return h.status
}

func (h *heldResponse) drop() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.dropped = true
}

// send is called after the chain has ended.
func (h *heldResponse) send() {
	maps.Copy(h.ResponseWriter.Header(), h.header)
	if h.status != 0 {
		h.ResponseWriter.WriteHeader(h.status)
	}
	if h.body.Len() > 0 {
		_, _ = h.ResponseWriter.Write(h.body.Bytes())
	}
}
