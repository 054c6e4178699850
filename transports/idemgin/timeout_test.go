package idemgin_test

import (
	"net/http"
	"testing"

	"github.com/gin-gonic/gin"

	"github.com/idem-go/idem/transports/idemgin"
)

func TestTimeoutThatSetsNoDeadlineSendsItsStatus(t *testing.T) {
	t.Parallel()
	began, finish, finished := make(chan struct{}), make(chan struct{}), make(chan struct{})
	timeOut := func(c *gin.Context) {
		go func() {
			defer close(finished)
			c.Next()
		}()
		<-began
		c.AbortWithStatus(http.StatusGatewayTimeout)
	}
	app := gin.New()
	app.POST("/payments", timeOut, idemgin.Middleware(newProtect(t)), func(*gin.Context) {
		close(began)
		<-finish
	})

	status := pay(t, app).Code
	close(finish)
	<-finished
	if status != http.StatusGatewayTimeout {
		t.Errorf("got the status %d for an unfinished payment, want 504", status)
	}
}

func TestHandlerCanTakeBackAnErrorStatus(t *testing.T) {
	t.Parallel()
	app := gin.New()
	app.POST("/payments", idemgin.Middleware(newProtect(t)), func(c *gin.Context) {
		c.Status(http.StatusInternalServerError)
		c.Status(http.StatusOK)
	})
	if first, retry := pay(t, app), pay(t, app); first.Code != http.StatusOK || retry.Header().Get("Idempotency-Replayed") == "" {
		t.Errorf("got %d and then the headers %v, want 200 and a replay", first.Code, retry.Header())
	}
}
