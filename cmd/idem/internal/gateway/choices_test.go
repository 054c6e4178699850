package gateway_test

import (
	"io"
	"log/slog"
	"strings"
	"testing"

	"github.com/idem-go/idem/cmd/idem/internal/gateway"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestRouteMustChooseItsKeyHeaderAndAWebhooksRetention(t *testing.T) {
	t.Parallel()
	for settings, refusal := range map[string]string{
		"policy: {keyFrom: 'json:id'}":                                                 "set keyHeader",
		"policy: {keyHeader: X-Key}":                                                   `invalid keyHeader "x-key"`,
		"policy: {keyFrom: 'json:id', keyHeader: first}":                               "",
		"policy: {keyHeader: ignored}\nroutes: [{match: POST /a, keyFrom: 'json:id'}]": "",
		"policy: {webhook: 'json:id'}":                                                 "give only this route a retention",
		"routes: [{match: POST /a, webhook: 'json:id', retention: 30d}]":               "",
	} {
		_, err := configured(settings, "http://"+testenv.Nobody, stores.Memory(t), io.Discard)
		if (err != nil) != (refusal != "") || err != nil && !strings.Contains(err.Error(), refusal) {
			t.Errorf("%s: got %v, want the refusal %q", settings, err, refusal)
		}
	}
}

func TestKeyHeaderSettingDecidesWhichOfTwoKeysCounts(t *testing.T) {
	t.Parallel()
	for setting, withNewHeader := range map[string]string{"first": "run 2", "ignored": "run 1"} {
		g := before(t, `policy: {keyFrom: "query:order", keyHeader: `+setting+"}", numbering())
		wantBody(t, send(g, "POST /pay?order=7", ""), "run 1")
		wantBody(t, send(g, "POST /pay?order=7", ""), "run 1")
		wantBody(t, send(g, "POST /pay?order=7", "", "Idempotency-Key: random"), withNewHeader)
	}
}

func TestFileIsRefusedWithAdviceIfItHasARemovedSettingOrAmbiguousBytes(t *testing.T) {
	t.Parallel()
	for file, want := range map[string]string{
		"strict: true":                     "[1:1] the strict setting no longer exists",
		"routes: [{match: POST /caf\xe9}]": `write "POST /caf\ufffd" to keep`,
		"routes: [{match: POST /a, scope: &a\xff x}, {match: POST /b, scope: *a\ufffd}]": "isn't valid UTF-8; remove the invalid characters",
	} {
		_, err := gateway.Parse([]byte(file))
		testenv.WantMessage(t, err, want)
	}
}

func TestEveryProtectedRouteMustStateItsGuarantee(t *testing.T) {
	t.Parallel()
	for routes, isRefused := range map[string]bool{
		"[]": true,
		"[{match: POST /a, guarantee: at-most-once}, {match: POST /b}]":         true,
		"[{match: POST /a, guarantee: at-most-once}, {match: /, key: ignored}]": false,
	} {
		c, err := gateway.Parse([]byte("upstream: http://127.0.0.1:1\npolicy: {principal: none, keyHost: shop}\nroutes: " + routes))
		testenv.Must(t, err)
		_, err = gateway.New(c.WithDefaults(), stores.Memory(t), slog.New(slog.DiscardHandler))
		if (err != nil) != isRefused || isRefused && !strings.Contains(err.Error(), "set guarantee") {
			t.Errorf("%s: got %v, want a refusal: %t", routes, err, isRefused)
		}
	}
}
