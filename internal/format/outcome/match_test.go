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
		want        bool
	}{
		{"example.com/sdk/v85.Charge", "example.com/sdk/v84.Charge", true},
		{"example.com/sdk/v2/charge.Charge", "example.com/sdk/charge.Charge", true},
		{"map[string][]*example.com/sdk/v10.Charge", "map[string][]*example.com/sdk/v9.Charge", true},
		{"shop.Page[example.com/sdk/v3.Charge]", "shop.Page[example.com/sdk/v2.Charge]", true},
		{"gopkg.in/pay.v3.Charge", "gopkg.in/pay.v2.Charge", true},
		{"shop.Page[gopkg.in/pay%2ev3.Charge]", "shop.Page[gopkg.in/pay%2ev2.Charge]", true},
		{"example.com/sdk/v85.Charge", "example.com/sdk/v84.Refund", false},
		{"example.com/api/v2.Order", "example.com/api/v1.Order", false},
		{"[]example.com/sdk/v85.Charge", "example.com/sdk/v85.Charge", false},
		{"[2]int", "[3]int", false},
		{"int", "int64", false},
		{"shop.Page", "shop.Page[int]", false},
		{"int", "", false},
	} {
		if got := (&Type{Name: row.own}).Matches(row.stored); got != row.want {
			t.Errorf("%s stored as %s: got %v, want %v", row.own, row.stored, got, row.want)
		}
	}
}

func TestCompilersNumberForALocalTypeDoesNotCount(t *testing.T) {
	t.Parallel()
	own := &Type{Name: "shop.Page[shop.receipt·12]"}
	for stored, want := range map[string]bool{"shop.Page[shop.receipt·1]": true, "shop.Page[shop.refund·12]": false} {
		if got := own.Matches(stored); got != want {
			t.Errorf("stored as %s: got %v, want %v", stored, got, want)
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
	for stored, want := range map[string]bool{
		"shop/v3.Calendar":                    true,
		"map[time.Month][]shop.Batch":         true,
		"map[shop.Month[[]int]][]shop.Batch":  true,
		"map[time.Month][]shop.Page[[]int64]": true,
		"map[int][]shop.Batch":                false,
		"map[time.Month][]time.Month":         false,
	} {
		if got := own.Matches(stored); got != want {
			t.Errorf("stored as %s: got %v, want %v", stored, got, want)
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
