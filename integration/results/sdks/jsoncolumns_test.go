package sdks_test

import (
	"database/sql/driver"
	"encoding/json"
	"errors"
	"testing"

	"github.com/aarondl/null/v8"
	"github.com/jmoiron/sqlx/types"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/internal/testenv"
)

func TestJSONColumnIsUsableWhateverTheRequestPutInIt(t *testing.T) {
	t.Parallel()
	for _, body := range []string{`{}`, `{"metadata": null}`, `{"metadata": { "note": "<b>" }}`, `{"metadata": "null"}`, `{"metadata": []}`} {
		wantUsableColumn[null.JSON](t, body)
		wantUsableColumn[types.JSONText](t, body)
	}
}

func wantUsableColumn[Column any](t *testing.T, body string) {
	t.Helper()
	var order struct {
		Metadata Column `json:"metadata"`
	}
	testenv.Must(t, json.Unmarshal([]byte(body), &order))
	wantUsable(t, order)
	if replayed, _, err := replay(t, order, idem.WithCodec(codec.JSON())); err != nil || asJSON(replayed) != asJSON(order) {
		t.Errorf("%T from %s, stored as JSON: got %s, %v", order.Metadata, body, asJSON(replayed), err)
	}
}

// A patchedColumn is NULL both if a request cleared it and if the request didn't mention it.
type patchedColumn struct {
	JSON  []byte
	IsSet bool
}

func (patchedColumn) Value() (driver.Value, error) { return nil, nil } //nolint:nilnil // that's NULL
func (patchedColumn) MarshalJSON() ([]byte, error) { return []byte("null"), nil }
func (patchedColumn) MarshalText() ([]byte, error) { return []byte("null"), nil }
func (*patchedColumn) UnmarshalText([]byte) error  { return nil }

func TestNullColumnThatLosesAFlagOrItsDataIsStillUnreadable(t *testing.T) {
	t.Parallel()
	for _, column := range []patchedColumn{{IsSet: true}, {JSON: []byte("7")}} {
		if _, _, err := replay(t, struct{ Metadata patchedColumn }{column}); !errors.Is(err, idem.ErrUnreadable) {
			t.Errorf("%+v: got %v, want ErrUnreadable", column, err)
		}
	}
}
