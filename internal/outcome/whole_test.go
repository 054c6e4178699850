package outcome

import (
	"encoding/json"
	"testing"

	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/internal/testenv"
)

func TestInputIsWholeUnlessAValueIsDropped(t *testing.T) {
	t.Parallel()
	type item struct{ Name string }
	type newItem struct {
		Name  string
		Count int
	}
	for _, c := range []codec.Codec{codec.MessagePack(), codec.JSON()} {
		old, err := c.Append(nil, &[]item{{"tea"}})
		testenv.Must(t, err)
		for count := range 2 {
			newer, err := c.Append(nil, &[]newItem{{"tea", count}})
			testenv.Must(t, err)
			testenv.Must(t, CheckWhole(c.Name(), old, newer))
			if err := CheckWhole(c.Name(), newer, old); (err == nil) != (count == 0) {
				t.Errorf("%s: dropping a count of %d returned %v, want an error unless it is 0", c.Name(), count, err)
			}
		}
	}
}

func TestRenamedFieldIsWholeOnlyIfItsValueHasArrived(t *testing.T) {
	t.Parallel()
	type fields = map[string]any
	for name, c := range map[string]struct {
		stored, again fields
		whole         bool
	}{
		"renamed":                    {fields{"Sum": 5}, fields{"Amount": 5}, true},
		"renamed with a part":        {fields{"Sum": fields{"N": 5}}, fields{"Amount": fields{"Cents": 5}}, true},
		"another value":              {fields{"Sum": 5}, fields{"Amount": 6}, false},
		"another value in a part":    {fields{"Sum": fields{"N": 5}}, fields{"Amount": fields{"N": 6}}, false},
		"a part is dropped":          {fields{"Sum": fields{"N": 5, "M": 6}}, fields{"Amount": fields{"N": 5}}, false},
		"the other field was stored": {fields{"Sum": 5, "Amount": 5}, fields{"Amount": 5}, false},
		"two fields with one value":  {fields{"Sum": 5, "Fee": 5}, fields{"Amount": 5}, false},
	} {
		stored, err := json.Marshal(c.stored)
		testenv.Must(t, err)
		again, err := json.Marshal(c.again)
		testenv.Must(t, err)
		if err := CheckWhole(codec.JSON().Name(), stored, again); (err == nil) != c.whole {
			t.Errorf("%s: got %v, want whole: %v", name, err, c.whole)
		}
	}
}
