package console

import (
	"net/http"
	"net/url"
	"strings"

	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/format/identity"
)

// stepKey is the key that a record's function would have sent to a provider.
type stepKey struct{ Purpose, Step, Key string }

func newStepKey(r *admin.Record, query url.Values) *stepKey {
	k := &stepKey{Purpose: query.Get("purpose"), Step: query.Get("in-step")}
	var steps []string
	if k.Step != "" {
		steps = []string{k.Step}
	}
	k.Key = identity.DownstreamKey(r.Stored, k.Purpose, steps)
	return k
}

// showStepKey reopens a record's page with the purpose and step from its form. The form carries that
// page's whole address in one field, because a browser would alter a key that isn't plain text.
func showStepKey(r *http.Request) response {
	form := r.URL.Query()
	query, _ := url.ParseQuery(strings.TrimPrefix(form.Get("page"), "record?")) // a malformed one finds no record
	query.Set("purpose", form.Get("purpose"))
	query.Set("in-step", form.Get("in-step"))
	return response{redirect: "record?" + query.Encode() + "#step-key"}
}
