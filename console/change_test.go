package console_test

import (
	"bytes"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/console"
	"github.com/idem-go/idem/internal/testenv"
)

// records is a log in memory.
type records struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *records) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(line)
}

func (l *records) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

func (l *records) logger() *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

const (
	lostRecord = "record?scope=payments&key=lost"
	lostChange = "change?scope=payments&key=lost"
)

func isUnknown(t *testing.T, op *idem.Operation) bool {
	t.Helper()
	p := pay(t, op, "lost", nil)
	return !p.ran && errors.Is(p.err, idem.ErrOutcomeUnknown)
}

func TestCallersGetTheResultThatAUserHasRecorded(t *testing.T) {
	t.Parallel()
	op, d := payments(t)
	lose(t, op, "lost")
	pay(t, op, "paid", nil)
	log := new(records)
	s := open(t, d, console.WithActions(ann), console.WithLogger(log.logger()))
	question := s.post(lostChange, s.get(lostRecord).form("action", "succeeded", "result", `"receipt 7"`, "why", "the bank says so"))
	if question.status != http.StatusOK || !question.says("Confirm this change") || !question.says("receipt 7") || !isUnknown(t, op) {
		t.Fatalf("the page shows no question, or the record was changed without confirmation: %s", question.body)
	}
	done := s.post(lostChange, question.form())
	if done.status != http.StatusOK || done.url.Path != "/record" || !done.says("Result recorded") {
		t.Errorf("after the change, %s shows %s", done.url, done.body)
	}
	if p := pay(t, op, "lost", nil); p != (payment{receipt: "receipt 7"}) {
		t.Errorf("a duplicate got %+v, want the recorded receipt", p)
	}
	if !strings.Contains(log.String(), `who=ann why="the bank says so" operation=payments`) {
		t.Errorf("the audit log is %q", log.String())
	}
}

func TestUserCanSayThatAPaymentFailedOrDidNotRunOrDeleteIt(t *testing.T) {
	t.Parallel()
	for _, action := range []string{"failed", "not-run", "forget"} {
		op, d := payments(t)
		lose(t, op, "lost")
		s := open(t, d, console.WithActions(ann))
		question := s.post(lostChange, s.get(lostRecord).form("action", action, "failure", "card declined", "why", "ticket 7"))
		done := s.post(lostChange, question.form())
		p := pay(t, op, "lost", nil)
		if done.status != http.StatusOK || p.ran != (action != "failed") || errors.As(p.err, new(*idem.ReplayedError)) == p.ran {
			t.Errorf("%s: a duplicate got %+v; the page is %s", action, p, done.body)
		}
	}
}

func TestUserWithoutTheRightCannotChangeRecords(t *testing.T) {
	t.Parallel()
	op, d := payments(t)
	lose(t, op, "lost")
	form := open(t, d, console.WithActions(ann)).get(lostRecord).form("action", "not-run", "why", "x", "confirmed", "yes")
	nobody := func(*http.Request) (string, error) { return "", nil }
	bob := func(*http.Request) (string, error) { return "bob", errors.New("ask the team payments") }
	for says, opts := range map[string][]console.Option{
		"This console is read-only": nil, "has no name for you": {console.WithActions(nobody)}, "ask the team payments": {console.WithActions(bob)},
	} {
		s := open(t, d, opts...)
		if p := s.get(lostRecord); p.status != http.StatusOK || !p.says(says) || strings.Contains(p.body, `method="post"`) {
			t.Errorf("got %s, want a page that says %q and has no form", p.body, says)
		}
		if p := s.post(lostChange, form); p.status != http.StatusForbidden || !p.says(says) || !isUnknown(t, op) {
			t.Errorf("got %s, want a refusal that says %q", p.body, says)
		}
	}
}

func TestRequestFromAnotherSiteIsRefused(t *testing.T) {
	t.Parallel()
	op, d := payments(t)
	lose(t, op, "lost")
	s := open(t, d, console.WithActions(ann))
	form := s.get(lostRecord).form("action", "not-run", "why", "x", "confirmed", "yes")
	for _, header := range []http.Header{
		{"Sec-Fetch-Site": {"cross-site"}}, {"Sec-Fetch-Site": {"same-site"}}, {"Origin": {"https://evil.example"}}, {"Origin": {"null"}},
	} {
		if p := s.send(http.MethodPost, lostChange, form, header); p.status != http.StatusForbidden || !isUnknown(t, op) {
			t.Errorf("%v: got status %d, want 403 and no change\n%s", header, p.status, p.body)
		}
	}
	if p := s.send(http.MethodGet, lostChange+"&"+form.Encode(), nil, nil); p.status != http.StatusNotFound || !isUnknown(t, op) {
		t.Errorf("a GET request to change a record got the status %d, want an error", p.status)
	}
	if p := s.post(lostChange, form); p.status != http.StatusOK {
		t.Errorf("got %v, want the status OK", p.body)
	}
}

func TestRecordThatHasChangedSinceItWasShownIsNotChanged(t *testing.T) {
	t.Parallel()
	op, d := payments(t)
	lose(t, op, "lost")
	s := open(t, d, console.WithActions(ann))
	shown := s.get(lostRecord)
	testenv.Must(t, op.Resolve(t.Context(), "lost", idem.Succeeded("receipt of a colleague")))
	for _, filled := range [][]string{{"not-run", ""}, {"not-run", "yes"}, {"forget", "yes"}} {
		p := s.post(lostChange, shown.form("action", filled[0], "why", "x", "confirmed", filled[1]))
		if p.status != http.StatusConflict || !p.says("record changed since you last saw it") {
			t.Errorf("got status %d, want 409 because the record has changed\n%s", p.status, p.body)
		}
	}
	if p := pay(t, op, "lost", nil); p != (payment{receipt: "receipt of a colleague"}) {
		t.Errorf("got %+v, want the receipt that the colleague has recorded", p)
	}
}

func TestIncompleteFormIsShownAgainWithItsContent(t *testing.T) {
	t.Parallel()
	op, d := payments(t)
	lose(t, op, "lost")
	s := open(t, d, console.WithActions(ann))
	for says, filled := range map[string][]string{
		"not valid JSON":          {"action", "succeeded", "result", "receipt 7", "why", "ticket 7"},
		"Enter the error message": {"action", "failed", "why", "ticket 7"},
		"Choose what":             {"action", "", "why", "ticket 7"},
		"Enter a reason for":      {"action", "succeeded", "result", "ticket 7", "result", `"ticket 7"`},
	} {
		p := s.post(lostChange, s.get(lostRecord).form(filled...))
		if p.status != http.StatusUnprocessableEntity || !p.says(says) || !p.says("ticket 7") {
			t.Errorf("%q: got status %d, want 422 with %q and the filled-in form\n%s", filled, p.status, says, p.body)
		}
	}
}

func TestFormIsJudgedByTheRecordThatItWasMadeForWhateverItsAddressSays(t *testing.T) {
	t.Parallel()
	op, d := payments(t)
	lose(t, op, "lost")
	s := openInProcess(t, d, console.WithActions(ann))
	outdated := s.get(lostRecord)
	testenv.Must(t, op.Resolve(t.Context(), "lost", idem.Succeeded("receipt of a colleague")))

	current := strings.Replace(s.get(lostRecord).address(), "record", "change", 1)
	if p := s.post(current, outdated.form("action", "not-run", "why", "x", "edit", "yes")); p.status != http.StatusConflict {
		t.Errorf("got status %d, want 409 because the record has changed\n%s", p.status, p.body)
	}
}
