package console

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"

	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/format/identity"
)

// stepKey is the key that a record's function would have sent to a provider.
type stepKey struct {
	Purpose, Step string
	IsOutside     bool   // the user says that the function called StepKey outside its steps
	Key           string // empty if the user has to correct the purpose or name a step first
	Warning       string
}

func (h *handler) newStepKey(ctx context.Context, r *admin.Record, query url.Values) (*stepKey, error) {
	k := &stepKey{Purpose: query.Get("purpose"), Step: query.Get("in-step"), IsOutside: query.Get("outside-steps") != ""}
	if k.IsOutside {
		k.Step = "" // the form fills it in
	}
	if err := admin.CheckPurpose(k.Purpose); err != nil {
		k.Warning = errorSentence(err) + " Enter it as it is in your code. If your code really has this purpose, use idem show --purpose."
		return k, nil
	}
	var steps []string
	if k.Step != "" {
		steps = []string{k.Step}
	}

	var err error
	if !k.IsOutside {
		k.Warning, err = h.store.CheckStepKeys(ctx, []admin.Record{*r}, steps)
	}
	if errors.Is(err, admin.ErrStepNeeded) {
		k.Warning = errorSentence(err) + " Enter the step that called StepKey, or select “outside its steps” if none did."
		return k, nil
	}
	if err == nil {
		_, err = h.store.CheckPurposeWasSent(ctx, []admin.Record{*r}, k.Purpose, steps)
	}
	if errors.Is(err, admin.ErrWrongPurpose) {
		k.Warning = errorSentence(err) + " If your code also sends a key for this purpose, use idem show --purpose with --no-check."
		return k, nil
	}
	k.Key = identity.DownstreamKey(r.Stored, k.Purpose, steps)
	return k, err
}

// showStepKey reopens a record's page with the purpose and step from its form. The form carries that
// page's whole address in one field, because a browser would alter a key that isn't plain text.
func showStepKey(r *http.Request) response {
	form := r.URL.Query()
	query, _ := url.ParseQuery(strings.TrimPrefix(form.Get("page"), "record?")) // a malformed one finds no record
	for _, name := range []string{"purpose", "in-step", "outside-steps"} {
		query.Set(name, form.Get(name))
	}
	return response{redirect: "record?" + query.Encode() + "#step-key"}
}
