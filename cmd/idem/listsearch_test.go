package main

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/admin"
)

func TestSearchForAKeyShowsMoreMatchesThanTheDefaultLimit(t *testing.T) {
	t.Parallel()
	address := newFile(t)
	store := open(t, address)
	const tenants = admin.DefaultLimit + 1
	op := operation(t, store, "payments", idem.AtMostOnce)
	for i := range tenants {
		attempt(t, op, "order-7", nil, idem.WithScope(strconv.Itoa(i)))
	}
	if got := parse[listJSON](t, command(t, "list", "--json", "--key", "order-7", "--store", address)); len(got.Records) != tenants {
		t.Errorf("got %d records, want %d", len(got.Records), tenants)
	}
}

func TestDeadlinesAndStepKeysAreListedUnderTheirHeadings(t *testing.T) {
	t.Parallel()
	address := newFile(t)
	op := windowedOperation(t, address, "payments")
	attempt(t, op, "paid", nil)
	abandon(t, op, "charged")

	listed := command(t, "list", "--purpose", "charge", "--store", address).stdout
	lines := strings.Split(strings.TrimSpace(listed), "\n")
	header := strings.ToLower(lines[0])
	deadline, stepKey := strings.Index(header, "settle by"), strings.Index(header, "step key")
	if len(lines) != 3 || deadline < 0 || stepKey < deadline {
		t.Fatalf("got\n%swant both headings and two records", listed)
	}
	for _, line := range lines[1:] {
		if strings.LastIndex(line, " ")+1 != stepKey {
			t.Fatalf("got\n%swant both step keys in their column", listed)
		}
		_, err := time.Parse(time.DateTime, strings.TrimSpace(line[deadline:stepKey]))
		if hasDeadline := err == nil; hasDeadline != strings.Contains(line, "charged") {
			t.Errorf("got\n%swant a deadline for only the abandoned charge", listed)
		}
	}
}

func TestStepKeyIsListedUnderItsHeadingIfNoRecordHasADeadline(t *testing.T) {
	t.Parallel()
	inSession(t, func(s *session) {
		attempt(s.t, s.operation("payments", idem.AtMostOnce), "paid", nil)
		listed := s.run("list --purpose charge").raw
		header, line, _ := strings.Cut(listed, "\n")
		if strings.Index(header, "STEP KEY") != strings.LastIndex(line, " ")+1 {
			s.t.Errorf("got\n%swant the step key in its column", listed)
		}
	})
}
