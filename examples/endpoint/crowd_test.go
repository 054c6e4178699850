package endpoint

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/suites/crowd"
)

// Four customers choose the same six keys, and request i pays 2 to the power of i, so the total
// shows which ones were recorded.
func TestConcurrentCustomersWithEqualKeysEachPayOnce(t *testing.T) {
	t.Parallel()
	const requests = 24
	db := crowd.Postgres(t, "CREATE TABLE payments (id BIGSERIAL PRIMARY KEY, amount BIGINT)")
	handler, err := newHandler(t.Context(), db, pay)
	testenv.Must(t, err)

	statuses := crowd.Send(t, handler, requests, func(i int) *http.Request {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/payments", strings.NewReader(fmt.Sprintf(`{"amount":%d}`, 1<<i)))
		r.Header.Set("X-Customer", fmt.Sprint("customer-", i%4))
		r.Header.Set("Idempotency-Key", fmt.Sprint("key-", i/4))
		return r
	})

	if crowd.Count(statuses, http.StatusCreated) != requests {
		t.Errorf("got the statuses %v, want only 201", statuses)
	}
	crowd.WantNumber(t, db, "SELECT sum(amount) FROM payments", 1<<requests-1)
}
