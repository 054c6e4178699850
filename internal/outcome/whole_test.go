package outcome

import (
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
