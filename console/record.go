package console

import (
	"context"
	"maps"
	"net/http"
	"time"

	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/protocol/steprecord"
)

// lookupTimeout is how long a record's page waits for a search through other records, which on
// Redis reads every key. After that, the page leaves a sample out, or links to a full search for
// interrupted steps.
const lookupTimeout = 2 * time.Second

// recordData contains the data for a record's page.
type recordData struct {
	Record  admin.Record
	Now     time.Time
	Results bool
	User    string // empty if the user may not change the record, in which case Refusal explains why
	Refusal string
	Done    string     // the message after a change
	Form    changeForm // the form that the user just submitted
	Problem string     // why the form was not accepted

	Address    string   // see addressOf
	HasChanged bool     // Problem says how the record changed since the user saw it
	StepKey    *stepKey // nil unless the user asked for one

	OffersOverride bool
	OffersSkip     bool
	SearchedSteps  bool     // Interrupted is complete
	Interrupted    []string // the steps that began but didn't finish

	Sample, StepSample *admin.Outcome // recent results of the function, and of StepToSettle
}

// Advice says what the record's state means, and what to do about it.
func (d recordData) Advice() admin.Advice {
	if d.SearchedSteps {
		return d.Record.AdviseAfterSearch(d.Interrupted)
	}
	return d.Record.Advise()
}

// Headline is the advice as sentences.
func (d recordData) Headline() string {
	text := asSentences(d.Advice().Explain(d.actionNames()))
	if r := &d.Record; r.ExpiresUnsettled() {
		text += " Settle it within " + formatDuration(r.LifeLeft) + ", because " + admin.ExpiryWarning + "."
	}
	return text
}

// actionNames names the page's forms, or the commands if the user can't see those.
func (d recordData) actionNames() map[admin.Action]string {
	if d.User == "" {
		return admin.Commands
	}
	names := maps.Clone(formNames)
	if !d.IsSaga() { // one form has all the findings
		names[admin.EndCall], names[admin.NotRun] = names[admin.RecordOutcome], names[admin.RecordOutcome]
	}
	return names
}

// RecommendsEnding reports whether a step that took effect calls for ending the call, rather than continuing it.
func (d recordData) RecommendsEnding() bool { return d.Advice().Recommends(admin.EndCall) }

// IsProcessing reports whether all that the call needs is for its provider to finish a request.
func (d recordData) IsProcessing() bool {
	w := d.Record.Wait
	return w != nil && w.IsAccepted && len(d.Interrupted) <= len(d.Record.OpenLookups)
}

// IsSaga reports whether the page offers to continue the call, instead of asking whether it ran.
func (d recordData) IsSaga() bool {
	return !d.Record.IsWaitingJob() && !d.Record.Committed() && (d.Record.HasProgress() || len(d.Interrupted) > 0)
}

// IsSettled reports whether the call can continue without a finding; see [admin.Record.CheckSettled].
func (d recordData) IsSettled() bool {
	return d.SearchedSteps && d.Record.CheckSettled(d.Interrupted) == nil
}

// OffersRunNow reports whether the page offers to skip an unfinished call's pause. If an operator settled
// its last step, the page offers to continue it instead.
func (d recordData) OffersRunNow() bool {
	return d.Record.CanRunNow() && !d.IsSettled()
}

// OffersNotRun reports whether the page of a saga offers to continue it, or to find that no other step took effect.
// A call that Resume is working on needs neither, unless its outcome is unknown or an open step holds it back.
func (d recordData) OffersNotRun() bool {
	return !d.OffersRunNow() || d.Record.Status == admin.Unknown || d.Record.HeldBack != nil
}

// StepToSettle names the step whose outcome the user can record or correct, or returns "".
func (d recordData) StepToSettle() string {
	switch {
	case len(d.Interrupted) == 1:
		return d.Interrupted[0]
	case len(d.Interrupted) == 0 && d.Record.OffersStepCorrection():
		return d.Record.SettledStep.Name
	}
	return ""
}

// AsksForStepName reports whether the user has to type the step's name, which the store lacks.
func (d recordData) AsksForStepName() bool { return d.StepToSettle() == steprecord.ShortenedName }

func (h *handler) record(r *http.Request) (response, error) {
	return h.showRecord(r, changeForm{}, nil)
}

// showRecord returns a record's page. If the user's form was rejected, the page shows it again
// along with the reason.
func (h *handler) showRecord(r *http.Request, f changeForm, problem error) (response, error) {
	query := r.URL.Query()
	record, err := h.store.Show(r.Context(), keyFromQuery(query))
	if err != nil {
		return response{}, err
	}
	page := recordData{
		Record: record, Now: time.Now(), Results: h.showResults, Form: f,
		Done: doneMessage(query, &record), OffersSkip: f.SkipSteps || skipsSteps(problem),
		OffersOverride: f.Override || isOverridable(problem) && !skipsSteps(problem),
	}
	page.User, page.Refusal = h.authorizedUser(r)
	if problem != nil {
		page.Problem = "Nothing was changed. " + errorSentence(problem)
	}
	if query.Has("purpose") {
		if page.StepKey, err = h.newStepKey(r.Context(), &record, query); err != nil {
			return response{}, err
		}
	}

	// The page's forms are for the record as it is now, so an earlier decision must not carry over.
	res := response{template: "record", title: admin.PrintableName(record.Key), address: addressOf(&record, query)}
	if change := changeSinceSeen(&record, f, query); change != nil {
		page.Form, page.OffersOverride, page.OffersSkip, page.HasChanged = f.draftFor(&record), false, false, true
		page.Problem = errorSentence(change)
		if r.Method == http.MethodPost {
			page.Problem = "Nothing was changed. " + page.Problem
			res.status = http.StatusConflict
		} else if isExpectedRun(query, &record) {
			page.Problem = ""
		}
	}

	if err := h.findInterruptedSteps(r.Context(), &page, query.Has("steps") || f.IsForStep() || skipsSteps(problem)); err != nil {
		return response{}, err
	}
	if page.User != "" && h.showResults {
		h.findSamples(r.Context(), &page)
	}
	page.Address = res.address
	res.data = page
	return res, nil
}

func (h *handler) findInterruptedSteps(ctx context.Context, page *recordData, isRequested bool) (err error) {
	if !page.Record.Status.Open() || !isRequested && !page.Record.MayBeSaga() {
		return nil
	}
	search := func(find func(context.Context, *admin.Record) ([]string, error)) ([]string, error) {
		if isRequested {
			return find(ctx, &page.Record)
		}
		ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
		defer cancel()
		return find(ctx, &page.Record)
	}

	page.Interrupted, err = search(h.store.InterruptedSteps)
	page.SearchedSteps = err == nil
	switch {
	case err == nil:
		return nil
	case isRequested:
		return err
	}
	page.Interrupted, _ = search(h.store.BegunSteps) // a submitted form is checked in full
	return nil
}

// findSamples ignores errors, because the page is useful without a sample, and a submitted form is
// checked again.
func (h *handler) findSamples(ctx context.Context, page *recordData) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	if name := page.StepToSettle(); name != "" {
		samples, _ := h.store.SampleStepResults(ctx, &page.Record, name)
		page.StepSample = samples.Recent()
	}
	if r := &page.Record; r.Function() == "" && (r.Status.Open() || r.Status.Ended()) {
		samples, _ := h.store.SampleResults(ctx, r)
		page.Sample = samples.Recent()
	}
}
