package routers_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/labstack/echo/v4"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/suites/rules"
	"github.com/idem-go/idem/transports/idemecho4"
	"github.com/idem-go/idem/transports/idemhttp"
)

func TestStatusOfADeclinedStepIsNotStoredWhileTheRefundIsUnfinished(t *testing.T) {
	t.Parallel()
	saga := rules.NewRefundSaga(t, echo.NewHTTPError(http.StatusPaymentRequired))
	protect, err := idemhttp.New(saga.Operation, idemhttp.WithoutPrincipal())
	testenv.Must(t, err)
	router := echo.New()
	router.POST("/", func(c echo.Context) error { return saga.Run(c.Request().Context()) }, idemecho4.Middleware(protect))

	saga.Check(t, func() {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", nil)
		r.Header.Set(idemhttp.DefaultKeyHeader, "k")
		router.ServeHTTP(httptest.NewRecorder(), r)
	})
}
