package idemgin

import (
	"net/http"

	"github.com/gin-gonic/gin"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/transports/idemhttp"
	"github.com/idem-go/idem/transports/internal/chain"
	"github.com/idem-go/idem/transports/internal/router"
)

// exchange is the state of one request while it passes through the adapter.
type exchange struct {
	c               *gin.Context
	outer           gin.ResponseWriter
	originalRequest *http.Request
	link            chain.Link

	chainRan         bool
	inner            *writer            // nil: the response was not recorded
	writerAfterChain gin.ResponseWriter // what the chain has left in c.Writer
}

// ServeHTTP runs the rest of the chain.
func (x *exchange) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c := x.c
	x.chainRan = true
	if !idemhttp.Protects(w, r) {
		c.Request = r
		c.Next()
		return
	}

	idemhttp.DoNotRepeat(w, r)
	loan := router.Lend(r, x.originalRequest)
	x.inner = &writer{ResponseWriter: w, status: x.outer.Status(), size: unwritten}
	earlier := len(c.Errors)
	c.Request, c.Writer = loan.Request, x.inner
	defer func() {
		if fate := x.link.End.Fate; fate != chain.Abandoned && fate != chain.Lost { // otherwise a handler or another request uses c
			x.writerAfterChain = c.Writer
			c.Request, c.Writer = loan.Return(c.Request), x.outer
		}
	}()
	c.Next()

	timedOut := x.inner.status == http.StatusRequestTimeout && c.IsAborted()
	switch {
	case loan.Recycled(c.Request), timedOut && x.outer.Written(): // a timeout middleware before the adapter has responded
		x.link.End.Fate = chain.Lost
	case timedOut && c.Writer != gin.ResponseWriter(x.inner): // a later timeout middleware has kept its writer for the running handler
		x.link.End.Fate = chain.Abandoned
	default:
		x.link.End = x.chainEnd(c.Errors[min(earlier, len(c.Errors)):], r.Context().Value(driver.TransactionKey{}) != nil)
	}
}

// chainEnd returns how the rest of the chain has ended. added are the errors that the chain has added to c.Errors.
func (x *exchange) chainEnd(added []*gin.Error, inTransaction bool) chain.End {
	var end chain.End
	for _, e := range added {
		end.Errors = append(end.Errors, chain.Error{Err: e.Err, Flags: uint64(e.Type), Partial: e.Meta != nil})
	}
	if x.c.FullPath() == "" {
		end.Fate = chain.Unrouted
	}

	status, written := x.inner.Status(), x.inner.Written()
	claimsSuccess := status < http.StatusBadRequest && (written || x.inner.hasStatus)
	end.Notes = claimsSuccess && !inTransaction // handlers also call c.Error to log errors from which they have recovered
	if !written && (status >= http.StatusBadRequest || end.Notes || len(added) == 0) {
		end.Status = status
	}
	return end
}

// finish gives the earlier middlewares what they would have got from the chain.
func (x *exchange) finish() {
	c, end := x.c, x.link.End
	switch {
	case !x.chainRan:
		c.Abort()
		for _, e := range end.Errors {
			c.Errors = append(c.Errors, &gin.Error{Err: e.Err, Type: gin.ErrorType(e.Flags)})
		}
	case x.inner == nil || x.writerAfterChain == nil:
		return
	case x.writerAfterChain != gin.ResponseWriter(x.inner) && !x.link.Answered: // a later middleware has not restored c.Writer
		x.inner.ResponseWriter = x.outer
		c.Writer = x.writerAfterChain
	}

	switch {
	case x.link.Answered && len(c.Errors) > 0: // idem has responded in place of the handler, so further writes are discarded
		c.Writer = &writer{ResponseWriter: chain.Discard(x.outer.Header().Clone()), status: x.outer.Status(), size: max(x.outer.Size(), 0)}
	case end.Status != 0 && (end.Status != x.outer.Status() || x.inner != nil && x.inner.hasStatus):
		x.outer.WriteHeader(end.Status)
	case end.Status == 0 && end.Err() != nil && !end.Notes && !x.written():
		x.outer.WriteHeader(http.StatusInternalServerError) // gin lets an error handler replace this status
	}
}

// written reports whether the response has begun. It checks both writers, because the writer of a timeout middleware does
// not report that.
func (x *exchange) written() bool { return x.outer.Written() || x.inner != nil && x.inner.Written() }
