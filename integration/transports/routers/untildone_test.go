package routers_test

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/gin-gonic/gin"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemgin"
	"github.com/idem-go/idem/transports/idemhttp"
)

func TestUntilDoneCallIsRefusedInsideATransactionThatGinsContextHides(t *testing.T) {
	t.Parallel()
	ledger, _ := allstores.SQL(t, testenv.SQLite)
	protect, err := idemhttp.New(stores.Operation(t, "orders", ledger, idem.ExactlyOnce), idemhttp.WithoutPrincipal())
	testenv.Must(t, err)
	charges := 0
	pay, err := idem.Wrap(stores.Operation(t, "payments", stores.Memory(t), idem.AtLeastOnce), "charge", idem.KeyOf(strings.Clone),
		func(context.Context, string) (int, error) { charges++; return charges, nil }, idem.UntilDone())
	testenv.Must(t, err)

	app := gin.New()
	app.POST("/payments", idemgin.Middleware(protect), func(c *gin.Context) {
		testenv.WantMessage(t, testenv.ErrorOf(pay(c, "order-7")), "inside a transaction")
		c.Status(http.StatusCreated)
	})
	if status := post(app).Code; status != http.StatusCreated || charges != 0 {
		t.Errorf("got %d after %d charges, want 201 after none", status, charges)
	}
}
