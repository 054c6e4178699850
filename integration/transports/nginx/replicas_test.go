package nginx_test

import (
	"net/http"
	"path/filepath"
	"strings"
	"testing"
)

func TestReplicasPayOnceThroughNginxAndAtTheirOwnAddresses(t *testing.T) {
	t.Parallel()
	upstream := booking(t, confirm)
	store := "sqlite:" + filepath.Join(t.TempDir(), "records.db")
	first := gateway(t, upstream, "policy: {guarantee: at-least-once, principal: X-Tenant}", "--store", store)
	second := gateway(t, upstream, "policy: {guarantee: at-least-once, principal: X-Tenant}", "--store", store)
	const oneGateway = "server 127.0.0.1:8080;"
	front := loginWith(t, strings.Replace(fromExample(t, ofLogin), oneGateway, oneGateway+" server "+second+";", 1), first)

	header := http.Header{"Idempotency-Key": {"pay-42"}, "X-Tenant": {"acme"}}
	for i, address := range []string{front, front, first, second} {
		wantAnswer(t, payWith(t, address, header, `{"amount":500}`), answer{status: http.StatusOK, replayed: i > 0, body: "booking 1"})
	}
}
