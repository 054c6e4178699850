package nested

import (
	"encoding/hex"
	"reflect"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/testenv"
)

// A copy is read only a day after it was written, so the fixtures in integration/compat don't reach it.
func TestStoredCopyIsStillFoundAndRead(t *testing.T) {
	t.Parallel()
	run := &engine.Run{Key: driver.Key{Scope: "orders", ID: "7"}, Generation: 1799400000000000}
	const wantID = "nested-6fd20b98afcc2eb8d0c3f1e279f4eef27a42cdc3c13a3596da1306a299eb2ecd"
	if got := (Memory{Run: run}).keyOfCopy(driver.Key{Scope: "cards", ID: "ann"}); got.ID != wantID {
		t.Errorf("got the ID %s, want %s", got.ID, wantID)
	}

	plain, err := hex.DecodeString("01000100196e6573746564206f7574636f6d652c2076657273696f6e20310468" +
		"61736880c09ba0b6a3b20680c0d6fdb9a8b20672656365697074")
	testenv.Must(t, err)
	completed := time.Date(2027, time.January, 8, 12, 0, 0, 0, time.UTC)
	want := Copy{Fingerprint: []byte("hash"), Outcome: []byte("receipt"), CompletedAt: completed, ExpiresAt: completed.Add(24 * time.Hour)}
	if got, err := decodeCopy(plain); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v and %v, want %+v, which is stored as %x", got, err, want, want.encode())
	}
}
