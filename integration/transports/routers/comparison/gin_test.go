package comparison_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/gin-contrib/cors"
	"github.com/gin-contrib/gzip"
	"github.com/gin-contrib/requestid"
	"github.com/gin-contrib/sessions"
	"github.com/gin-contrib/sessions/cookie"
	"github.com/gin-gonic/gin"
	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/transports/idemgin"
)

// answerErrors is the usual middleware that answers c.Errors.
func answerErrors(c *gin.Context) {
	c.Next()
	if err := c.Errors.Last(); err != nil && c.Writer.Size() <= 0 {
		status := statusOf(err)
		if status == 0 {
			status = max(c.Writer.Status(), http.StatusInternalServerError)
		}
		c.JSON(status, gin.H{"error": err.Error(), "binding": err.IsType(gin.ErrorTypeBind)})
	}
}

func failsInGin(err error) gin.HandlerFunc { return func(c *gin.Context) { _ = c.Error(err) } }

var ginKit = kit[gin.HandlerFunc, gin.HandlerFunc]{
	middlewares: map[string]func() gin.HandlerFunc{
		"nothing":     always[gin.HandlerFunc](func(*gin.Context) {}),
		"BasicAuth":   always(gin.BasicAuth(gin.Accounts{"ann": "secret"})),
		"ErrorLogger": always(gin.ErrorLogger()),
		"Logger":      always(gin.LoggerWithWriter(io.Discard)),
		"Recovery":    always(gin.RecoveryWithWriter(nil)),
		"errors":      always[gin.HandlerFunc](answerErrors),
		"CORS":        cors.Default,
		"compression": always(gzip.Gzip(gzip.BestSpeed)),
		"request ID":  always(requestid.New()),
		"sessions":    always(sessions.Sessions("session", cookie.NewStore([]byte("secret")))),
		"timeout":     always(ginTimeout(time.Hour, nil)),
		"tracing": always[gin.HandlerFunc](func(c *gin.Context) {
			otelhttp.NewHandler(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				c.Request = r
				c.Next()
			}), "payments").ServeHTTP(c.Writer, c.Request)
		}),
	},
	handlers: map[string]gin.HandlerFunc{
		"JSON":         func(c *gin.Context) { c.JSON(http.StatusCreated, receipt) },
		"no status":    func(c *gin.Context) { _, _ = c.Writer.WriteString(receipt["id"]) },
		"no content":   func(c *gin.Context) { c.Status(http.StatusNoContent) },
		"silence":      func(*gin.Context) {},
		"redirect":     func(c *gin.Context) { c.Redirect(http.StatusSeeOther, "/payments/7") },
		"request body": func(c *gin.Context) { _, _ = io.Copy(c.Writer, c.Request.Body) },
		"context": func(c *gin.Context) {
			c.Request = c.Request.WithContext(context.WithValue(c.Request.Context(), userKey{}, "ann"))
			c.String(http.StatusOK, contextState(c.Request.Context()))
		},
		"refusal":      func(c *gin.Context) { c.AbortWithStatusJSON(http.StatusPaymentRequired, receipt) },
		"not found":    func(c *gin.Context) { c.AbortWithStatus(http.StatusNotFound) },
		"server error": func(c *gin.Context) { c.String(http.StatusBadGateway, "down") },
		"panic":        func(*gin.Context) { panic("bug") },
		"panic after writing": func(c *gin.Context) {
			c.JSON(http.StatusCreated, receipt)
			panic("bug")
		},
		"session": func(c *gin.Context) {
			if _, ok := c.Get(sessions.DefaultKey); ok {
				sessions.Default(c).Set("cart", "empty")
				_ = sessions.Default(c).Save()
			}
			c.JSON(http.StatusOK, receipt)
		},
		"headers": func(c *gin.Context) {
			c.Writer.Header().Add("Vary", "Accept-Language")
			c.Header("X-Payment", "7")
			c.SetCookie("cart", "empty", 0, "", "", false, false)
			c.JSON(http.StatusCreated, receipt)
			c.Header("X-Too-Late", "true")
		},
		"stream": func(c *gin.Context) {
			for range 2 {
				c.SSEvent("paid", "7")
				c.Writer.Flush()
			}
		},
		"named error":         failsInGin(errNamed),
		"wrapped named error": failsInGin(fmt.Errorf("charging: %w", idem.Permanent(errNamed))),
		"unnamed error":       failsInGin(errUnnamed),
		"unknown error":       failsInGin(errUnknown),
		"transient error":     failsInGin(errTransient),
		"error with a status": func(c *gin.Context) { _ = c.AbortWithError(http.StatusPaymentRequired, errNamed) },
		"error of binding":    func(c *gin.Context) { _ = c.Bind(new([]int)) },
		"error after writing": func(c *gin.Context) {
			c.JSON(http.StatusCreated, receipt)
			_ = c.Error(errUnknown)
		},
	},
	adapter: idemgin.Middleware,
	build: func(seen *observation, chain []gin.HandlerFunc, handlers map[string]gin.HandlerFunc) application {
		app := gin.New()
		app.Use(gin.RecoveryWithWriter(nil), answerErrors, func(c *gin.Context) {
			c.Next()
			if err := c.Errors.Last(); err != nil {
				seen.sawError(err)
			}
			_, inRun := idem.FromContext(c.Request.Context())
			seen.state = fmt.Sprintf("status %d, written %t, user %v, run %t", max(c.Writer.Status(), http.StatusOK), c.Writer.Written(), c.Request.Context().Value(userKey{}), inRun)
		})
		app.Use(chain...)
		for name, h := range handlers {
			app.POST(pathOf(name), func(*gin.Context) { seen.runs++ }, h)
		}
		return application{handler: app}
	},
}
