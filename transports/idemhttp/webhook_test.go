package idemhttp_test

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/idem-go/idem/transports/idemhttp"
)

func TestWebhookIsHandledOnceAlthoughItsDeliveriesDiffer(t *testing.T) {
	t.Parallel()
	inHeader := func(name string) func(string, int) message {
		return func(id string, try int) message {
			m := typed("application/json", fmt.Sprintf(`{"try":%d}`, try))
			m.header.Set(name, id)
			return m
		}
	}
	for name, sender := range map[string]struct {
		id       idemhttp.KeyFunc
		delivery func(id string, try int) message
	}{
		"GitHub":            {idemhttp.KeyFromHeader("X-GitHub-Delivery"), inHeader("X-GitHub-Delivery")},
		"Standard Webhooks": {idemhttp.KeyFromHeader("webhook-id"), inHeader("webhook-id")},
		"Stripe": {idemhttp.KeyFromJSON("id"), func(id string, try int) message {
			return typed("application/json; charset=utf-8", fmt.Sprintf(`{"id":%q,"pending_webhooks":%d}`, id, try))
		}},
		"multipart": {idemhttp.KeyFromForm("id"), func(id string, try int) message {
			return upload("A", "name=id:"+id, fmt.Sprint("name=try:", try))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			op := inMemory(t)
			sender.delivery("a", 1).expect(t, behind(t, op, http.NotFoundHandler(), idemhttp.WithWebhook(sender.id)), "not found")

			h := behind(t, op, numbering(), idemhttp.WithWebhook(sender.id))
			sender.delivery("a", 2).expect(t, h, "run 1")
			sender.delivery("a", 3).expect(t, h, "run 1")
			sender.delivery("b", 1).expect(t, h, "run 2")
		})
	}
}

func TestBrokenJSONIsNoMissingKey(t *testing.T) {
	t.Parallel()
	h := behind(t, inMemory(t), numbering(), idemhttp.WithKey(idemhttp.KeyFromJSON("id"), idemhttp.KeyFromQuery("id")))
	header := http.Header{"Content-Type": {"application/json"}}
	message{"/pay", `{"id":"a",`, header}.expect(t, h, "not valid JSON")
	message{"/pay", `{}`, header}.expect(t, h, "key_missing")
	message{"/pay", "\ufeff" + `{"id":"a"}`, header}.expect(t, h, "run 1")
	message{"/pay?id=b", `{`, header}.expect(t, h, "run 2")
}

func TestUnauthorizedIsNotFinal(t *testing.T) {
	t.Parallel()
	op := inMemory(t)
	expired := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "expired", http.StatusUnauthorized) })
	sentTo("/pay").expect(t, behind(t, op, expired), "expired")
	sentTo("/pay").expect(t, behind(t, op, numbering()), "run 1")
}
