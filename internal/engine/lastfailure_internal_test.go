package engine

import (
	"encoding/hex"
	"reflect"
	"testing"
	"time"

	"github.com/idem-go/idem/internal/testenv"
)

func TestStoredDeadLetterStillSaysWhenItsKeyIsFree(t *testing.T) {
	t.Parallel()
	stored, err := hex.DecodeString("01000100196e6f7465206f6620612063616c6c2c2076657273696f6e2031000effff8ff4a0da9a09696e707574a5d9ae98")
	testenv.Must(t, err)
	want := LastFailure{Fence: 7, Failure: []byte{}, Input: []byte("input"), Extension: 30 * 24 * time.Hour}
	if got, ok := decodeLastFailure(stored); !ok || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v, which is stored as %x", got, want, want.encode())
	}
}
