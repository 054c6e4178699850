package gateway_test

import (
	"io"
	"strings"
	"testing"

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
