package console

import (
	"cmp"
	"context"
	"errors"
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

	// preview also returns the skipped calls, if the page lists each one.
	preview func(ctx context.Context, s *admin.Store, sel admin.Selection) (*admin.Preview, admin.FailedCalls, error)
	retry   func(ctx context.Context, s *admin.Store, sel admin.Selection, why admin.Reason) (int, error)
}

var deadLettersPage = &bulkRetry{
	path: "dead-letters", template: "deadletters", title: "Dead letters", noun: "Jobs",
	preview: func(ctx context.Context, s *admin.Store, sel admin.Selection) (*admin.Preview, admin.FailedCalls, error) {
		all, err := s.DeadLetters(ctx, sel.Operation, sel.Function)
		chosen := all.Select(sel)
		return chosen.Preview(), chosen.Skipped(), err
	},
	retry: func(ctx context.Context, s *admin.Store, sel admin.Selection, why admin.Reason) (int, error) {
		all, err := s.DeadLetters(ctx, sel.Operation, sel.Function)
		if err != nil {
			return 0, err
		}
		return s.RetryDeadLetters(ctx, all.Select(sel), why)
	},
}

var unfinishedPage = &bulkRetry{
	path: "unfinished", template: "unfinished", title: "Unfinished calls", noun: "Calls",
	preview: func(ctx context.Context, s *admin.Store, sel admin.Selection) (*admin.Preview, admin.FailedCalls, error) {
		preview, err := s.PreviewPendingCalls(ctx, sel)
		return preview, nil, err
	},
	retry: func(ctx context.Context, s *admin.Store, sel admin.Selection, why admin.Reason) (int, error) {
		return s.RunPendingCalls(ctx, sel, why)
	},
}

// titlesByStatus has the statuses to which the page of unfinished calls can be limited.
var titlesByStatus = map[admin.Status]string{admin.Waiting: "Waiting calls", admin.Unknown: "Calls that are still asking"}

// bulkRetryData contains the data for a [bulkRetry] page.
type bulkRetryData struct {
	admin.Selection

	Title      string
	All        *admin.Preview
	Skipped    admin.FailedCalls
	Errors     []*admin.Summary
	MoreErrors int

	Address       string
	Results       bool
	User, Refusal string // see recordData
	Done, Problem string
	IsGood        bool
	Overdue       string // see [admin.OverdueWarning]
}

// selection returns the calls that a page's URL selects, and that page's own address.
func (h *handler) selection(kind *bulkRetry, query url.Values) (sel admin.Selection, address string) {
	sel = admin.Selection{Operation: query.Get("operation"), Function: query.Get("function")}
	if h.showResults { // otherwise, a search would reveal the messages
		sel.Containing = query.Get("containing")
	}
	kept := url.Values{"operation": {sel.Operation}, "function": {sel.Function}, "containing": {sel.Containing}}
	if status := admin.Status(query.Get("status")); kind == unfinishedPage && titlesByStatus[status] != "" {
		sel.Status = status
		kept.Set("status", string(status))
	}
	return sel, kind.path + "?" + kept.Encode()
}

func (h *handler) showBulkRetry(r *http.Request, kind *bulkRetry, problem string) (_ response, err error) {
	page := bulkRetryData{All: new(admin.Preview), Results: h.showResults}
	page.Selection, page.Address = h.selection(kind, r.URL.Query())
	page.Title = cmp.Or(titlesByStatus[page.Status], kind.title)
	if page.Operation != "" && page.Function != "" {
		if page.All, page.Skipped, err = kind.preview(r.Context(), h.store, page.Selection); err != nil {
			return response{}, err
		}
	}
	page.Errors, page.MoreErrors = page.All.ByError(maxErrorsShown)
	page.User, page.Refusal = h.authorizedUser(r)
	page.Done, page.IsGood = dueMessage(r.URL.Query(), kind.noun)
	page.Problem = problem
	wereOverdue, _ := strconv.Atoi(r.URL.Query().Get("overdue")) // a retry resets the due times that showed it
	page.Overdue = admin.OverdueWarning(max(page.All.Overdue, min(wereOverdue, page.All.Due)))
	return response{template: kind.template, title: page.Title, data: page, address: page.Address}, nil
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
		sel, address := h.selection(kind, r.URL.Query())
		// The user hasn't seen a call that failed later, such as a job that a colleague just retried.
		sel.Until = time.UnixMicro(newest)
		if errorID != anyError {
			sel.ErrorID = errorID
		}
		n, err := kind.retry(ctx, h.store, sel, admin.Reason{Who: user, Why: why})
		if err != nil && !errors.Is(err, admin.ErrNotUnsent) { // a URL without a function selects nothing
			return response{}, err
		}
		done := url.Values{"due": {strconv.Itoa(n)}}
		if overdue, _ := strconv.Atoi(r.PostForm.Get("overdue-" + errorID)); overdue > 0 {
			done.Set("overdue", strconv.Itoa(overdue))
		}
		return response{redirect: address + "&" + done.Encode()}, nil
	})
}
