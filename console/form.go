package console

import (
	"errors"
	"net/http"
	"strconv"
	"strings"

	"github.com/idem-go/idem/internal/admin"
)

// These are the actions that a form can request.
const (
	actionSucceeded     = "succeeded"
	actionFailed        = "failed"
	actionResponse      = "response"
	actionNotRun        = "not-run"
	actionContinue      = "continue"
	actionStepSucceeded = "step-succeeded"
	actionStepFailed    = "step-failed"
	actionForget        = "forget"
	actionRetry         = "retry"
	actionRetryAll      = "retry-all"
)

// changeForm is what a user fills in to change a record.
type changeForm struct {
	Action                 string
	Result                 string // the function's or step's result as JSON
	Failure                string // the function's or step's error message
	Code, Headers, Body    string // the status, header lines and body of the HTTP response, for actionResponse
	ErrorName, ErrorFields string // the registered error of a failure, and its value as JSON
	Step                   string // the step's name, for actionStepSucceeded and actionStepFailed
	Why                    string
	Fence                  int64 // the record's fence when the user saw it
	CheckedFence           int64 // the fence that the user saw before they asked the provider; see [admin.Record.CheckFenceGiven]
	Status                 admin.Status
	Revision               string // see [admin.Record]
	Replace                bool   // the user replaces an outcome that the record or step already has
	Override               bool   // the user insists on an outcome that looks wrong
	SkipSteps              bool   // the user insists on ending a call whose step can be settled
	Unsent                 bool   // the confirmed change is to the only copy of a job; see [admin.Record.OnlyCopy]

	isStepDraft bool // see draftFor
}

func readForm(r *http.Request) changeForm {
	text := func(name string) string {
		return strings.TrimSpace(strings.ReplaceAll(r.PostForm.Get(name), "\r\n", "\n"))
	}
	fence, _ := strconv.ParseInt(text("fence"), 10, 64) // a malformed fence becomes 0, which matches no record
	checkedFence, _ := strconv.ParseInt(text("checked"), 10, 64)
	return changeForm{
		Action: text("action"), Result: text("result"), Failure: text("failure"), Why: text("why"),
		Code: text("code"), Headers: text("headers"), Body: strings.ReplaceAll(r.PostForm.Get("body"), "\r\n", "\n"),
		Step: r.PostForm.Get("step"), ErrorName: text("error"), ErrorFields: text("fields"),
		Fence: fence, Status: admin.Status(text("status")), Revision: text("revision"),
		Replace: text("replace") != "", Override: text("override") != "", Unsent: text("unsent") != "",
		SkipSteps: text("skip") != "", CheckedFence: checkedFence,
	}
}

// seen returns what the form knows of the record that the user saw.
func (f changeForm) seen() admin.Record {
	return admin.Record{Fence: f.Fence, Status: f.Status, Revision: f.Revision}
}

// IsForStep reports whether the form records a step's outcome instead of changing the call.
func (f changeForm) IsForStep() bool {
	return f.Action == actionStepSucceeded || f.Action == actionStepFailed
}

// HasStepText reports whether the form's texts belong in the fields for a step.
func (f changeForm) HasStepText() bool { return f.IsForStep() || f.isStepDraft }

// draftFor returns what the user needn't type again although the record changed. They have to choose again, and
// check again. A call with a lookup changes by itself, whereas for any other, someone else may have decided.
func (f changeForm) draftFor(r *admin.Record) changeForm {
	if !r.HasLookup {
		return changeForm{Why: f.Why}
	}
	return changeForm{
		Why: f.Why, Result: f.Result, Failure: f.Failure, ErrorName: f.ErrorName, ErrorFields: f.ErrorFields, Step: f.Step, isStepDraft: f.IsForStep(),
	}
}

func (f changeForm) hasFinding() bool {
	return f.Action != actionForget && f.Action != actionRetry && f.Action != actionRetryAll
}

// finding is the outcome that a form records, if it records one.
type finding struct {
	ofCall admin.Finding
	ofStep admin.StepFinding
}

// toFinding validates the form. Its errors are shown to the user.
func (f changeForm) toFinding() (found finding, err error) {
	switch {
	case !f.hasFinding():
	case f.IsForStep():
		found.ofStep, err = f.toStepFinding()
		found.ofStep.Replace, found.ofStep.Unchecked = f.Replace, f.Override
	default:
		found.ofCall, err = f.toCallFinding()
		if f.Override {
			found.ofCall = found.ofCall.Unchecked()
		}
		if f.SkipSteps {
			found.ofCall = found.ofCall.SkippingSteps()
		}
	}
	if err == nil && f.Why == "" {
		err = errors.New("enter a reason for the audit log")
	}
	return found, err
}

var errNoMessage = errors.New("enter the error message that callers should receive")

func (f changeForm) toCallFinding() (admin.Finding, error) {
	switch {
	case f.Action == actionSucceeded:
		return admin.FoundSuccess([]byte(f.Result))
	case f.Action == actionFailed && f.Failure == "":
		return admin.Finding{}, errNoMessage
	case f.Action == actionFailed && f.ErrorName+f.ErrorFields != "":
		decline, err := f.toDecline()
		return decline.OfCall(), err
	case f.Action == actionFailed:
		return admin.FoundFailure(f.Failure), nil
	case f.Action == actionResponse:
		status, err := strconv.Atoi(f.Code)
		if err != nil {
			return admin.Finding{}, errors.New("enter the status as a number, such as 201")
		}
		return admin.FoundResponse(status, strings.Split(f.Headers, "\n"), []byte(f.Body))
	case f.Action == actionNotRun:
		return admin.FoundNotRun(), nil
	case f.Action == actionContinue:
		return admin.FoundSettled(), nil
	}
	return admin.Finding{}, errors.New("choose what happened to this call before you submit the form")
}

func (f changeForm) toStepFinding() (admin.StepFinding, error) {
	if f.Action == actionStepSucceeded {
		return admin.FoundStepSuccess(f.Step, []byte(f.Result))
	}
	decline, err := f.toDecline()
	return decline.OfStep(f.Step), err
}

func (f changeForm) toDecline() (admin.Decline, error) {
	decline, err := admin.NewDecline(f.ErrorName, f.Failure, []byte(f.ErrorFields))
	if err == nil && f.Failure == "" {
		err = errNoMessage
	}
	return decline, err
}
