package console

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/idem-go/idem/internal/admin"
)

// maxErrorsShown limits the page if every call's error is different, as when it includes an ID.
const maxErrorsShown = 20

// anyError stands for all of the errors in the form's choice of one.
const anyError = "any"

// bulkRetry is a page that groups a function's calls by error, and retries the group that the user
// chooses.
type bulkRetry struct {
	path, template, title string
	noun                  string // what the page retries, capitalized and in the plural

	find  func(s *admin.Store, ctx context.Context, operation, function string) (admin.FailedCalls, error)
	retry func(s *admin.Store, ctx context.Context, calls admin.FailedCalls, why admin.Reason) (int, error)

	// joinedAt returns when a call became one of the page's. The calls are sorted by it.
	joinedAt func(*admin.FailedCall) time.Time
}

var deadLettersPage = &bulkRetry{
	path: "dead-letters", template: "deadletters", title: "Dead letters", noun: "Jobs",
	find: (*admin.Store).DeadLetters, retry: (*admin.Store).RetryDeadLetters,
	joinedAt: func(job *admin.FailedCall) time.Time { return job.FailedAt },
}

var unfinishedPage = &bulkRetry{
	path: "unfinished", template: "unfinished", title: "Unfinished calls", noun: "Calls",
	find: func(s *admin.Store, ctx context.Context, operation, function string) (admin.FailedCalls, error) {
		calls, _, err := s.PendingCalls(ctx, operation, function)
		return calls, err
	},
	retry:    (*admin.Store).RunPendingCalls,
	joinedAt: func(call *admin.FailedCall) time.Time { return call.Began },
}

// bulkRetryData contains the data for a [bulkRetry] page.
type bulkRetryData struct {
	Operation, Function string
	Containing          string // the page has only the calls whose error contains this

	Calls, Skipped     admin.FailedCalls
	Errors, MoreErrors []admin.FailedCalls
	Newest             int64 // when the last of the calls joined them, in µs since 1970

	Address       string
	Results       bool
	User, Refusal string // see recordData
	Done, Problem string
	IsGood        bool
	Overdue       string // see [admin.OverdueWarning]
}

// findCalls returns the part of the page that the URL selects.
func (h *handler) findCalls(ctx context.Context, kind *bulkRetry, query url.Values) (bulkRetryData, error) {
	page := bulkRetryData{Operation: query.Get("operation"), Function: query.Get("function"), Results: h.showResults}
	if h.showResults { // otherwise, a search would reveal the messages
		page.Containing = query.Get("containing")
	}
	page.Address = kind.path + "?" + url.Values{"operation": {page.Operation}, "function": {page.Function}, "containing": {page.Containing}}.Encode()
	if page.Operation == "" || page.Function == "" {
		return page, nil
	}
	all, err := kind.find(h.store, ctx, page.Operation, page.Function)
	page.Calls = all.Containing(page.Containing)
	return page, err
}

func (h *handler) showBulkRetry(r *http.Request, kind *bulkRetry, problem string) (response, error) {
	page, err := h.findCalls(r.Context(), kind, r.URL.Query())
	if err != nil {
		return response{}, err
	}
	if len(page.Calls) > 0 {
		page.Newest = kind.joinedAt(page.Calls.Newest()).UnixMicro()
	}
	page.Skipped = page.Calls.Skipped()
	page.Errors, page.MoreErrors = splitAt(page.Calls.ByError(), maxErrorsShown)
	page.User, page.Refusal = h.authorizedUser(r)
	page.Done, page.IsGood = dueMessage(r.URL.Query(), kind.noun)
	page.Problem = problem
	wereOverdue, _ := strconv.Atoi(r.URL.Query().Get("overdue")) // a retry resets the due times that showed it
	page.Overdue = admin.OverdueWarning(max(page.Calls.Overdue(), min(wereOverdue, page.Calls.Due())))
	return response{template: kind.template, title: kind.title, data: page, address: page.Address}, nil
}

// applyBulkRetry retries the calls that the user chose on the page, which is their confirmation.
func (h *handler) applyBulkRetry(r *http.Request, kind *bulkRetry) (response, error) {
	user, refusal := h.authorizedUser(r)
	if refusal != "" {
		return messagePage(http.StatusForbidden, "Nothing was changed", refusal), nil
	}
	errorID, why := r.PostForm.Get("error"), strings.TrimSpace(r.PostForm.Get("why"))
	newest, err := strconv.ParseInt(r.PostForm.Get("newest"), 10, 64)
	if err != nil || errorID == "" || why == "" {
		res, err := h.showBulkRetry(r, kind,
			"Nothing was changed. Choose which "+strings.ToLower(kind.noun)+" to run, and enter a reason for the audit log.")
		res.status = http.StatusUnprocessableEntity
		return res, err
	}

	return h.submissions.once(r, user, func() (response, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), bulkChangeTimeout)
		defer cancel()
		page, err := h.findCalls(ctx, kind, r.URL.Query())
		if err != nil {
			return response{}, err
		}
		// The user hasn't seen a call that failed later, such as a job that a colleague just retried.
		chosen := page.Calls.Where(func(c *admin.FailedCall) bool {
			return kind.joinedAt(c).UnixMicro() <= newest && (errorID == anyError || errorID == c.ErrorID())
		})
		n, err := kind.retry(h.store, ctx, chosen, admin.Reason{Who: user, Why: why})
		if err != nil {
			return response{}, err
		}
		done := url.Values{"due": {strconv.Itoa(n)}}
		if overdue := chosen.Overdue(); overdue > 0 {
			done.Set("overdue", strconv.Itoa(overdue))
		}
		return response{redirect: page.Address + "&" + done.Encode()}, nil
	})
}
