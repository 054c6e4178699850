package console

import (
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"github.com/idem-go/idem/internal/admin"
)

// A decision is only as good as the record that it was made for. A submitted form says which that
// was. So does the address that console.js gives each page, because Back loads the page again, and
// the browser then restores what the user had entered.

// addressOf returns the address of a record's page that notices if the record has changed since. It
// keeps what else the query asked the page to show.
func addressOf(r *admin.Record, query url.Values) string {
	kept := url.Values{"seen": {fmt.Sprintf("%d %s %s", r.Fence, r.Status, r.Revision)}}
	for _, name := range []string{"done", "at", "steps", "purpose", "in-step", "outside-steps"} {
		if query.Has(name) {
			kept[name] = query[name]
		}
	}
	return linkTo("record", r.Stored) + "&" + kept.Encode()
}

// changeSinceSeen says how the record differs from the one in the user's form or address, or returns
// nil if it doesn't or they saw none.
func changeSinceSeen(now *admin.Record, f changeForm, query url.Values) error {
	seen := f.seen()
	if fields := strings.Fields(query.Get("seen")); seen.Status == "" && len(fields) == 3 {
		seen.Fence, _ = strconv.ParseInt(fields[0], 10, 64)
		seen.Status, seen.Revision = admin.Status(fields[1]), fields[2]
	}
	if !seen.Status.Known() {
		return nil
	}
	return now.CheckUnchanged(seen)
}

// checkFence has the user enter the fence of a call with a lookup. The form's own fence won't do, because
// they may have loaded the page after they asked the provider.
func (f changeForm) checkFence(now *admin.Record) error {
	// Continuing requires that nothing ran since the step was recorded, which took the fence.
	if !f.hasFinding() || f.Action == actionContinue {
		return nil
	}
	err := now.CheckFenceGiven(f.CheckedFence)
	if errors.Is(err, admin.ErrNeedsFence) {
		return fmt.Errorf("%w; enter the fence that you saw before you checked with the provider", err)
	}
	return err
}
