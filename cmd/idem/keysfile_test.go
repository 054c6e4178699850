package main

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/idem-go/idem/internal/testenv"
)

func (o outage) fenceOf(t *testing.T, key string) int64 {
	t.Helper()
	record, _, err := o.op.Inspect(t.Context(), key)
	testenv.Must(t, err)
	return record.Fence
}

func (o outage) wantSettling(t *testing.T, lines string, status int, text string) {
	t.Helper()
	wantChange(t, o.address, status, text, "resolve", "--not-run", "--keys-file", fileWith(t, lines))
}

func TestLineThatASpreadsheetMayHaveMadeFromAnotherKeyIsRefused(t *testing.T) {
	t.Parallel()
	for checked, saved := range map[string]string{
		"00123": "123", "000": "0", "+15550100": "15550100", "7.10": "7.1", "12e3": "12000", "12E3": "1.20E+04",
		"1234567890123456789": "1234567890123450000", "1234567890123456": "1234567890123460", "01234567890123456789": "1234567890123456789",
	} {
		o := newOutage(t, checked, saved)
		o.wantSettling(t, saved+"\r\n", exitFailed, fmt.Sprintf("%q, or %q", saved, checked))
		o.wantUnknown(t, slices.Sorted(slices.Values([]string{checked, saved}))...)
	}
}

func TestNumberThatCanMeanOnlyOneKeyIsSettled(t *testing.T) {
	t.Parallel()
	o := newOutage(t, "01", "1", "02", "2", "03", "4", "40", "pay-05", "pay-5")
	time.Sleep(2 * time.Millisecond) // so that the fence differs from that of "03"
	attempt(t, o.op, "3", context.DeadlineExceeded)
	o.wantSettling(t, fmt.Sprintf("01\n2\n02\n3 fence=%d\n4\npay-5", o.fenceOf(t, "3")), exitDone, "Changed 6 of 6 keys")
	o.wantUnknown(t, "03", "1", "40", "pay-05")
}

func TestLineThatSelectsNothingIsToldWhy(t *testing.T) {
	t.Parallel()
	o := newOutage(t, "123", "1234567890123456789")
	for line, advice := range map[string]string{
		"1\x002\x003\x00": "save the file as UTF-8", "1.23457E+18": "format the column as text",
		"123,fence=7": "in one column", "123\tfence=7": "in one column", "123,paid": "only a key",
	} {
		o.wantSettling(t, line, exitNotChanged, advice)
	}
	o.wantUnknown(t, "123", "1234567890123456789")
}

func TestFenceIsReadFromALineThatASpreadsheetQuoted(t *testing.T) {
	t.Parallel()
	const key = "3:ann,1:7,"
	o := newOutage(t, key)
	o.wantSettling(t, `"`+key+` fence=1"`, exitNotChanged, "its fence isn't the one that you gave")
	o.wantSettling(t, fmt.Sprintf(`"%s fence=%d"`, key, o.fenceOf(t, key)), exitDone, "Changed 1 of 1 keys")
}
