package console

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/idem-go/idem/internal/admin"
)

// maxErrorsShown limits the page if every job's error is different, as when it includes an ID.
const maxErrorsShown = 20

// anyError stands for all of the errors in the form's choice of one.
const anyError = "any"

// deadLettersData contains the data for the page that retries a handler's dead letters.
type deadLettersData struct {
	Operation, Function string
	Containing          string // the page has only the dead letters whose error contains this

	Letters, Skipped   admin.DeadLetters
	Errors, MoreErrors []admin.DeadLetters

	Address       string
	Results       bool
	User, Refusal string // see recordData
	Done, Problem string
	IsGood        bool
}

// findDeadLetters returns the part of the page that the URL selects.
func (h *handler) findDeadLetters(ctx context.Context, query url.Values) (deadLettersData, error) {
	page := deadLettersData{Operation: query.Get("operation"), Function: query.Get("function"), Results: h.showResults}
	if h.showResults { // otherwise, a search would reveal the messages
		page.Containing = query.Get("containing")
	}
	page.Address = "dead-letters?" + url.Values{"operation": {page.Operation}, "function": {page.Function}, "containing": {page.Containing}}.Encode()
	if page.Operation == "" || page.Function == "" {
		return page, nil
	}
	all, err := h.store.DeadLetters(ctx, page.Operation, page.Function)
	page.Letters = all.Containing(page.Containing)
	return page, err
}

func (h *handler) deadLetters(r *http.Request, problem string) (response, error) {
	page, err := h.findDeadLetters(r.Context(), r.URL.Query())
	if err != nil {
		return response{}, err
	}
	page.Skipped = page.Letters.Skipped()
	page.Errors, page.MoreErrors = splitAt(page.Letters.ByError(), maxErrorsShown)
	page.User, page.Refusal = h.authorizedUser(r)
	page.Done, page.IsGood = dueMessage(r.URL.Query())
	page.Problem = problem
	return response{template: "deadletters", title: "Dead letters", data: page, address: page.Address}, nil
}

// retryDeadLetters retries the dead letters that the user chose on the page, which is their
// confirmation.
func (h *handler) retryDeadLetters(r *http.Request) (response, error) {
	user, refusal := h.authorizedUser(r)
	if refusal != "" {
		return messagePage(http.StatusForbidden, "Nothing was changed", refusal), nil
	}
	errorID, why := r.PostForm.Get("error"), strings.TrimSpace(r.PostForm.Get("why"))
	newest, err := strconv.ParseInt(r.PostForm.Get("newest"), 10, 64)
	if err != nil || errorID == "" || why == "" {
		res, err := h.deadLetters(r, "Nothing was changed. Choose which jobs to run, and enter a reason for the audit log.")
		res.status = http.StatusUnprocessableEntity
		return res, err
	}

	return h.submissions.once(r, user, func() (response, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), bulkChangeTimeout)
		defer cancel()
		page, err := h.findDeadLetters(ctx, r.URL.Query())
		if err != nil {
			return response{}, err
		}
		// The user hasn't seen a job that failed later, such as one that a colleague just retried.
		chosen := page.Letters.Where(func(d *admin.DeadLetter) bool {
			return d.FailedAt.UnixMicro() <= newest && (errorID == anyError || errorID == d.ErrorID())
		})
		n, err := h.store.RetryDeadLetters(ctx, chosen, admin.Reason{Who: user, Why: why})
		if err != nil {
			return response{}, err
		}
		return response{redirect: page.Address + "&due=" + strconv.Itoa(n)}, nil
	})
}
