package outcome_test

import (
	"testing"

	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/internal/format/outcome"
)

func TestDroppedFieldIsReportedOnlyIfAnotherMayHaveReplacedIt(t *testing.T) {
	t.Parallel()
	type optional struct {
		Cents int `json:"cents,omitzero"`
	}
	type unencodable struct {
		optional
		Done chan int
	}
	type cached struct {
		ID    string
		cache optional
	}
	for _, row := range []struct {
		stored  string
		into    any
		dropped string
	}{
		{`[{"sum": 5}]`, new([]optional), "sum"},
		{`[{"sum": 5, "cents": 6}]`, new([]optional), ""},
		{`{"sum": 5}`, new(struct{ optional }), "sum"},
		{`{"sum": 5, "ID": "a"}`, &cached{cache: optional{}}, ""},
		{`{"sum": 5, "Root": {}}`, new(struct{ Root ownParent }), ""},
		{`{"sum": 5}`, new(unencodable), ""},
	} {
		if got, err := outcome.Decode(codec.JSON(), []byte(row.stored), row.into); err != nil || got != row.dropped {
			t.Errorf("%s into %T: got %q and %v, want %q", row.stored, row.into, got, err, row.dropped)
		}
	}
}

// ownParent contains a cycle once it's decoded.
type ownParent struct {
	Parent *ownParent `json:"-"`
}

func (p *ownParent) UnmarshalJSON([]byte) error {
	p.Parent = p
	return nil
}

func TestSkippedFieldDoesNotHideADecodingError(t *testing.T) {
	t.Parallel()
	for _, stored := range []string{`{"sum": 5, "ID": 6}`, `{"ID": "a"} {}`} {
		if _, err := outcome.Decode(codec.JSON(), []byte(stored), new(item)); err == nil {
			t.Errorf("%s was decoded, want an error", stored)
		}
	}
}

// visits appends to itself, so it shows whether it was decoded more than once.
type visits []string

func (v *visits) UnmarshalText(text []byte) error {
	*v = append(*v, string(text))
	return nil
}

func TestSkippedFieldDoesNotDuplicateOtherValues(t *testing.T) {
	t.Parallel()
	var got struct{ Visits visits }
	if _, err := outcome.Decode(codec.JSON(), []byte(`{"Visits": "a", "sum": 5}`), &got); err != nil || len(got.Visits) != 1 {
		t.Errorf("got %q and %v, want one visit", got.Visits, err)
	}
}

type alwaysSkips struct{ codec.Codec }

func (alwaysSkips) DecodeSkipping([]byte, any) (bool, error) { return true, nil }

func TestOtherCodecsAreNotAskedAboutSkippedFields(t *testing.T) {
	t.Parallel()
	var got string
	if _, err := outcome.Decode(alwaysSkips{codec.Raw()}, []byte("\x01a"), &got); err != nil || got != "a" {
		t.Errorf("got %q and %v, want a", got, err)
	}
}
