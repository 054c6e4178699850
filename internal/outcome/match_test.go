package outcome

import (
	"reflect"
	"testing"
	"time"
)

func TestMajorVersionsDoNotCountInNames(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		own, stored string
		want        Match
	}{
		{"example.com/sdk/v85.Charge", "example.com/sdk/v84.Charge", Same},
		{"example.com/sdk/v2/charge.Charge", "example.com/sdk/charge.Charge", Same},
		{"map[string][]*example.com/sdk/v10.Charge", "map[string][]*example.com/sdk/v9.Charge", Same},
		{"shop.Page[example.com/sdk/v3.Charge]", "shop.Page[example.com/sdk/v2.Charge]", Same},
		{"gopkg.in/pay.v3.Charge", "gopkg.in/pay.v2.Charge", Same},
		{"shop.Page[gopkg.in/pay%2ev3.Charge]", "shop.Page[gopkg.in/pay%2ev2.Charge]", Same},
		{"example.com/sdk/v85.Charge", "example.com/sdk/v84.Refund", Other},
		{"example.com/api/v2.Order", "example.com/api/v1.Order", Other},
		{"[]example.com/sdk/v85.Charge", "example.com/sdk/v85.Charge", Other},
		{"[2]int", "[3]int", Other},
		{"int", "int64", Other},
		{"shop.Page", "shop.Page[int]", Other},
		{"int", "", Other},
	} {
		if got := (&Type{Name: row.own}).Match(row.stored); got != row.want {
			t.Errorf("%s stored as %s: got the match %d, want %d", row.own, row.stored, got, row.want)
		}
	}
}

func TestCompilersNumberForALocalTypeDoesNotCount(t *testing.T) {
	t.Parallel()
	own := &Type{Name: "shop.Page[shop.receipt·12]"}
	for stored, want := range map[string]Match{"shop.Page[shop.receipt·1]": Same, "shop.Page[shop.refund·12]": Other} {
		if got := own.Match(stored); got != want {
			t.Errorf("stored as %s: got the match %d, want %d", stored, got, want)
		}
	}
}

func TestOnlyAPartWithAFixedNameMayHaveBeenRenamed(t *testing.T) {
	t.Parallel()
	own := &Type{
		Name:   TypeName(reflect.TypeFor[map[time.Month][]batchOf[[]int]]()),
		Former: []string{"shop/v2.Calendar"},
		Fixed: map[reflect.Type][]string{
			reflect.TypeFor[time.Month]():     {"month", "shop.Month[[]int]"},
			reflect.TypeFor[batchOf[[]int]](): {"batch", "shop.Batch"},
		},
	}
	for stored, want := range map[string]Match{
		"shop/v3.Calendar":                    Same,
		"map[time.Month][]shop.Batch":         Same,
		"map[shop.Month[[]int]][]shop.Batch":  Same,
		"map[time.Month][]shop.Page[[]int64]": Possibly,
		"map[int][]shop.Batch":                Other,
		"map[time.Month][]time.Month":         Other,
	} {
		if got := own.Match(stored); got != want {
			t.Errorf("stored as %s: got the match %d, want %d", stored, got, want)
		}
	}
}

func TestTypeHasItsFormerNames(t *testing.T) {
	t.Parallel()
	own := &Type{Name: "receipt", Former: []string{"shop.Receipt"}}
	if !own.Has("shop.Receipt") {
		t.Errorf("%+v doesn't have its former name", own)
	}
}
