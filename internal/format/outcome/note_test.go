package outcome_test

import (
	"math"
	"reflect"
	"testing"

	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/format/outcome"
	"github.com/idem-go/idem/internal/testenv"
)

// Earlier releases read this as an ordinary result, so it must stay in format 1.
func TestResultThatLacksDataKeepsItsStoredBytes(t *testing.T) {
	t.Parallel()
	type price struct {
		ID    string
		cents int
	}
	known, err := outcome.NewType(codec.MessagePack(), reflect.TypeFor[price](), "price")
	testenv.Must(t, err)
	format := outcome.Format{MaxResult: math.MaxInt}
	stored, _, err := format.Result(driver.Key{}, known, &price{"a", 5})
	testenv.Must(t, err)
	plain, err := format.Open(driver.Key{}, stored)
	testenv.Must(t, err)
	if want := "\x01\x00\x01\x07msgpack\x05price\x18outcome_test.price.cents\x81\xa2ID\xa1a"; string(plain) != want {
		t.Errorf("got %q, want %q", plain, want)
	}
}
