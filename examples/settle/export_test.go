package main

import (
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// longIncident is like duringIncident, but its payouts are minutes apart, and the provider received
// others before and after it.
func longIncident(t *testing.T, test func(t *testing.T, in *incident)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		in := &incident{store: stores.Memory(t), bank: new(provider), rows: new(table)}
		in.service = in.newProcess(t, in.store)
		testenv.Must(t, testenv.ErrorOf(in.payOut(t.Context(), Payout{"acme", "before", 500})))
		for _, key := range []string{"po-1", "po-2", "po-3"} {
			time.Sleep(2 * maxInFlight)
			in.timeOut(t, Payout{"acme", key, 500}, losesResponses)
			in.timeOut(t, Payout{"globex", key, maxCents + 1}, losesResponses)
			in.timeOut(t, Payout{"initech", key, 500}, losesRequests)
		}
		time.Sleep(time.Hour)
		testenv.Must(t, testenv.ErrorOf(in.payOut(t.Context(), Payout{"acme", "after", 500})))
		test(t, in)
	})
}

// rearrange returns the CSV file with its rows in the opposite order, or with the ID as the last
// column.
func rearrange(file string, newestFirst, idLast bool) string {
	lines := strings.Split(strings.TrimSpace(file), "\n")
	if newestFirst {
		slices.Reverse(lines[1:])
	}
	if idLast {
		for i, line := range lines {
			cells := strings.Split(line, ",")
			cells[1], cells[3] = cells[3], cells[1]
			lines[i] = strings.Join(cells, ",")
		}
	}
	return strings.Join(lines, "\n") + "\n"
}

func TestExportThatIsCutOffAtAnyByteSettlesNothingWrongly(t *testing.T) {
	t.Parallel()
	for _, layout := range []struct{ newestFirst, idLast bool }{{false, false}, {false, true}, {true, false}, {true, true}} {
		longIncident(t, func(t *testing.T, in *incident) {
			t.Helper()
			file := rearrange(in.bank.exportCSV(), layout.newestFirst, layout.idLast)
			s := in.settler(t)
			s.AllowNoMatch = true // the period alone must keep the payouts safe

			// Settling is final, so a mistake at any length is still there after the complete file.
			for length := range len(file) + 1 {
				export, err := ReadExport(strings.NewReader(file[:length]))
				if err == nil {
					_, err = s.Settle(t.Context(), export)
				}
				if length == len(file) {
					testenv.Must(t, err)
				}
			}
			in.wantAllSettled(t)
		})
	}
}

const (
	exportHeader = "reference,id,status,received_at\n"
	earlierRow   = "ref-1,py_1,paid,2026-12-17T01:00:00Z\n"
	laterRow     = "ref-2,,declined,2026-12-17T04:00:00+02:00\n"
)

func TestExportFromASpreadsheetIsRead(t *testing.T) {
	t.Parallel()
	file := "\ufeffNote,Reference, ID ,Status,Received_At\r\n" + "a," + earlierRow + ",,,,\r\n \r\n" + `"b, c", ` + strings.TrimSpace(laterRow)
	want := []Payment{{"ref-1", "py_1", statusPaid}, {"ref-2", "", statusDeclined}}
	for _, separator := range []string{",", ";", "\t"} {
		export, err := ReadExport(strings.NewReader(strings.ReplaceAll(file, ",", separator)))
		testenv.Must(t, err)
		if !slices.Equal(export.Payments, want) || export.Until.Sub(export.From) != time.Hour {
			t.Errorf("%q: got %+v, want %+v within an hour", separator, export, want)
		}
	}
}

func TestDoubtfulExportIsRefused(t *testing.T) {
	t.Parallel()
	for file, want := range map[string]string{
		"":           "header",
		exportHeader: "no rows",
		exportHeader + earlierRow + laterRow + earlierRow:   "isn't sorted",
		exportHeader + "ref-1,py_1,paid,2026-12-17 01:00\n": "line 2",
		exportHeader + "ref-1,,paid,2026-12-17T01:00:00Z\n": "empty or damaged",
		exportHeader + earlierRow + "ref-2,py":              "cut off",
		"id," + exportHeader + "7," + earlierRow:            `named "id"`,
		"Payouts\n" + exportHeader + earlierRow:             "without a title",
	} {
		if _, err := ReadExport(strings.NewReader(file)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want an error with %q", file, err, want)
		}
	}
}

// Half of a cell can be valid too. If the key "po-123" were read as "po-12", another payout would
// be recorded as paid.
func TestExportIsRefusedIfItsLastCellMayBeCutOff(t *testing.T) {
	t.Parallel()
	for _, file := range []string{
		"received_at,reference,status,id\n2026-12-17T01:00:00Z,po-123,paid,py_1",
		"received_at,id,status,reference\n2026-12-17T01:00:00Z,py_12,paid,po-12",
		"received_at,reference,id,status\n2026-12-17T01:00:00Z,po-123,py_12,declined",
	} {
		if _, err := ReadExport(strings.NewReader(file)); err == nil || !strings.Contains(err.Error(), "cut off") {
			t.Errorf("%q: got %v, want an error that says it may be cut off", file, err)
		}
		testenv.Must(t, testenv.ErrorOf(ReadExport(strings.NewReader(file+"\n"))))
	}
}

func TestExportIsReadWithAnyLineEnding(t *testing.T) {
	t.Parallel()
	file := "received_at,reference,id,status\n2026-12-17T01:00:00Z,ref-1,py_1,paid\n2026-12-17T02:00:00Z,ref-2,,declined\n"
	want := []Payment{{"ref-1", "py_1", statusPaid}, {"ref-2", "", statusDeclined}}
	for _, ending := range []string{"\n", "\r\n", "\r"} {
		export, err := ReadExport(strings.NewReader(strings.ReplaceAll(file, "\n", ending)))
		if err != nil || !slices.Equal(export.Payments, want) {
			t.Errorf("%q: got %+v, %v, want %+v", ending, export.Payments, err, want)
		}
	}
}

// zeros is a file of the given size that takes no memory.
type zeros struct{ left int }

func (z *zeros) Read(p []byte) (int, error) {
	if z.left == 0 {
		return 0, io.EOF
	}
	n := min(len(p), z.left)
	clear(p[:n])
	z.left -= n
	return n, nil
}

func TestHugeExportIsRefusedWithoutReadingAllOfIt(t *testing.T) {
	t.Parallel()
	file := &zeros{left: 129 << 20}
	if _, err := ReadExport(file); err == nil || !strings.Contains(err.Error(), "larger than 128 MiB") || file.left == 0 {
		t.Errorf("got %.200v with %d bytes left, want an error that names the limit before the file ends", err, file.left)
	}
}

func TestErrorQuotesOnlyTheStartOfWhatIsWrong(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", 10_000)
	longIncident(t, func(t *testing.T, in *incident) {
		t.Helper()
		for name, file := range map[string]string{
			"title":     long + "\n",
			"columns":   strings.Repeat("x,", 10_000) + "\n",
			"time":      exportHeader + "ref-1,py_1,paid," + long + "\n",
			"ID":        exportHeader + "ref-1,py\x00" + long + ",paid,1999-12-17T01:00:00Z\n",
			"reference": exportHeader + long + ",py_1,paid,1999-12-17T01:00:00Z\n",
		} {
			export, err := ReadExport(strings.NewReader(file))
			if err == nil {
				_, err = in.settler(t).Settle(t.Context(), export)
			}
			if err == nil || !strings.Contains(err.Error(), "x") || len(err.Error()) > 500 {
				t.Errorf("%s: got %.600v, want a short error", name, err)
			}
		}
	})
}
