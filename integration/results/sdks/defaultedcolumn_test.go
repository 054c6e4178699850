package sdks_test

import (
	"database/sql/driver"
	"errors"
	"testing"

	"github.com/idem-go/idem"
)

// A defaultedColumn reads NULL as an empty object.
type defaultedColumn struct{ JSON []byte }

func (defaultedColumn) Value() (driver.Value, error)  { return nil, nil } //nolint:nilnil // that's NULL
func (defaultedColumn) MarshalJSON() ([]byte, error)  { return []byte("null"), nil }
func (defaultedColumn) MarshalText() ([]byte, error)  { return []byte("null"), nil }
func (c *defaultedColumn) UnmarshalText([]byte) error { c.JSON = []byte("{}"); return nil }

func TestNullColumnThatGainsDataIsUnreadable(t *testing.T) {
	t.Parallel()
	if _, _, err := replay(t, struct{ Metadata defaultedColumn }{}); !errors.Is(err, idem.ErrUnreadable) {
		t.Errorf("got %v, want ErrUnreadable", err)
	}
}
