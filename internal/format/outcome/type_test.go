package outcome_test

import (
	"reflect"
	"testing"
	"time"

	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/internal/format/outcome"
)

type (
	page[T any] struct{ Items []T }
	item        struct{ ID string }
)

func TestStoredTypeNamesDoNotChange(t *testing.T) {
	t.Parallel()
	type local struct{ ID string }
	for want, v := range map[string]any{
		"string": "",
		"github.com/idem-go/idem/internal/format/outcome_test.item":                                                              item{},
		"[]github.com/idem-go/idem/internal/format/outcome_test.item":                                                            &[]item{},
		"[]*github.com/idem-go/idem/internal/format/outcome_test.item":                                                           []*item{},
		"map[string][2]time.Time":                                                                                                map[string][2]time.Time{},
		"map[github.com/idem-go/idem/internal/format/outcome_test.item]uint8":                                                    map[item]byte{},
		"github.com/idem-go/idem/internal/format/outcome_test.page[github.com/idem-go/idem/internal/format/outcome_test.item]":   page[item]{},
		"github.com/idem-go/idem/internal/format/outcome_test.page[[]github.com/idem-go/idem/internal/format/outcome_test.item]": page[[]item]{},
		"[]github.com/idem-go/idem/internal/format/outcome_test.local":                                                           []local{},
		"struct{}": struct{}{},
		`struct{github.com/idem-go/idem/internal/format/outcome_test.item; At []time.Duration "json:\"at\""; V github.com/idem-go/idem/internal/format/outcome_test.item}`: struct {
			item
			At []time.Duration `json:"at"`
			V  item
		}{},
		"[]github.com/idem-go/idem/codec.Codec": []codec.Codec{},
	} {
		if got := outcome.TypeName(reflect.TypeOf(v)); got != want {
			t.Errorf("%T is stored as a\n%s, want\n%s", v, got, want)
		}
	}
}
