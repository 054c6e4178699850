package idemkv

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"hash/crc32"
	"math"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/kvmem"
)

// fixtureTime is when the values in testdata were written. Those files are never edited: a new
// version gets a new one.
var fixtureTime = time.Date(2026, time.December, 25, 12, 0, 0, 0, time.UTC)

// loadFixture returns a backend with the keys and values of version 1, and a store whose clock is
// the given time later.
func loadFixture(t testing.TB, later time.Duration) (*kvmem.Backend, *Store) {
	t.Helper()
	text, err := os.ReadFile("testdata/version1.txt")
	testenv.Must(t, err)

	b := &kvmem.Backend{}
	for line := range strings.Lines(string(text)) {
		fields := strings.Fields(line)
		value, err := hex.DecodeString(fields[1])
		testenv.Must(t, err)
		b.Set(fields[0], value)
	}
	return b, withoutSweeps(newStore(t, b, WithClock(func() time.Time { return fixtureTime.Add(later) })))
}

func TestRecordsOfVersion1Open(t *testing.T) {
	t.Parallel()
	_, s := loadFixture(t, time.Minute)
	fence := fixtureTime.UnixMicro()

	const odd = "completed \x00\xff/é"
	got, err := s.Inspect(t.Context(), driver.InspectParams{Key: claimOf(odd).Key})
	testenv.Must(t, err)
	want := driver.Record{
		Key: claimOf(odd).Key, State: driver.StateCompleted, Guarantee: driver.AtMostOnce, OnLapse: driver.Uncertain,
		Fence: fence, Generation: fence, Attempt: 1, Owner: "host 7", Fingerprint: []byte("v1: request"), Outcome: []byte("receipt"),
		Format: 1, LifeLeft: 59 * time.Minute, ClaimedAt: fixtureTime, CompletedAt: fixtureTime,
	}
	if !reflect.DeepEqual(got.Record, want) {
		t.Errorf("got  %+v\nwant %+v", got.Record, want)
	}

	if got := unfinished(t, s); !slices.Equal(got, []string{"released", "lapsed"}) {
		t.Errorf("the unfinished keys are %q, want released and lapsed", got)
	}
	steps, err := s.Steps(t.Context(), driver.StepsParams{Key: claimOf("released").Key, Generation: fence})
	if err != nil || len(steps.Steps) != 1 || steps.Steps[0].Name != "charge" || !steps.Steps[0].CompletedAt.Equal(fixtureTime) {
		t.Errorf("the steps are %+v, %v; want charge", steps.Steps, err)
	}

	for id, want := range map[string]driver.Decision{
		"step": driver.DecisionCompleted, "uncertain": driver.DecisionUncertain, "buried": driver.DecisionExpired,
		"forgotten": driver.DecisionClaimed, "marker": driver.DecisionClaimed,
	} {
		expect(t, s, claimOf(id), want)
	}
	if res := expect(t, s, claimOf("released"), driver.DecisionClaimed); string(res.Input) != "input" || res.Attempt != 2 || !res.StepsKept {
		t.Errorf("the released key was claimed with %+v; want its input, attempt 2, and its steps", res)
	}
	complete(t, s, completionOf(driver.ClaimParams{Key: claimOf("lapsed").Key, Token: driver.Token{1, 2, 3}}, "by its owner"))
}

func TestEntriesOfVersion1LeadToExpiredRecords(t *testing.T) {
	t.Parallel()
	_, s := loadFixture(t, 2*time.Hour)
	if got, want := purge(t, s), (driver.PurgeResult{Purged: 2, Erased: 1}); got != want {
		t.Errorf("got %+v, want %+v: the completed and the forgotten record, and the buried outcome", got, want)
	}
}

func TestRecordsAreWrittenInVersion1(t *testing.T) {
	t.Parallel()
	b, _ := loadFixture(t, 0)
	for id := range recordsOf(t, b) {
		value, _, _ := b.Get(t.Context(), id.key())
		r, n, _ := decodeRecord(id, value)
		if got := r.encode(n); !bytes.Equal(got, value) {
			t.Errorf("the record of %q is written as %x, want %x", r.key.ID, got, value)
		}
	}
}

// withVersion returns the value as a later version could have written it.
func withVersion(value []byte, v byte) []byte {
	body := slices.Clone(value[:len(value)-checksumSize])
	body[0] = v
	return sealed(body)
}

func sealed(body []byte) []byte {
	return binary.BigEndian.AppendUint32(slices.Clip(body), crc32.Checksum(body, castagnoli))
}

func TestNewerVersionIsRefusedAndLeftAlone(t *testing.T) {
	t.Parallel()
	for _, folder := range []string{recordFolder, ""} { // with old index entries, and with new ones
		b, s := loadFixture(t, 1000*day)
		before := map[string]string{}
		for _, key := range b.Keys() {
			value, revision, _ := b.Get(t.Context(), key)
			if strings.HasPrefix(key, folder) {
				revision = b.Set(key, withVersion(value, formatVersion+1))
			}
			before[key] = revision
		}

		p := claimOf("released")
		_, claimed := s.Claim(t.Context(), p)
		_, completed := s.Complete(t.Context(), completionOf(p, "outcome"))
		_, discarded := s.Resolve(t.Context(), driver.ResolveParams{Key: p.Key, Action: driver.ResolveDiscard, Format: 1})
		for _, err := range []error{claimed, completed, discarded} {
			if !errors.Is(err, driver.ErrNewerFormat) {
				t.Errorf("got %v, want ErrNewerFormat", err)
			}
		}

		unfinished(t, s)
		purge(t, s)
		for key, want := range before {
			if _, revision, _ := b.Get(t.Context(), key); revision != want {
				t.Errorf("%s was changed or deleted", key)
			}
		}
	}
}

func TestAnyDamageIsErrCorrupt(t *testing.T) {
	t.Parallel()
	b, s := loadFixture(t, 0)
	p := claimOf("released")
	key := recordIDOf(p.Key).key()
	whole, _, _ := b.Get(t.Context(), key)
	ofAnotherKey, _, _ := b.Get(t.Context(), recordIDOf(claimOf("step").Key).key())

	damaged := [][]byte{ofAnotherKey, encodeEntry(recordIDOf(p.Key)), withVersion(whole, 0), append(slices.Clone(whole), 0)}
	for i := range whole {
		flipped := slices.Clone(whole)
		flipped[i] ^= 2
		damaged = append(damaged, flipped, whole[:i])
		if i < len(whole)-checksumSize {
			damaged = append(damaged, sealed(whole[:i]))
		}
	}
	for _, value := range damaged {
		b.Set(key, value)
		if res, err := s.Claim(t.Context(), p); !errors.Is(err, driver.ErrCorrupt) {
			t.Fatalf("with the value %x, the claim returned %v, %v; want ErrCorrupt", value, res.Decision, err)
		}
	}
}

func TestDamagedRecordHoldsUpNothingAndCanBeDiscarded(t *testing.T) {
	t.Parallel()
	b, s := loadFixture(t, 2*time.Hour)
	p := claimOf("released")
	b.Set(recordIDOf(p.Key).key(), []byte("damaged"))

	listed, err := s.List(t.Context(), driver.ListParams{Limit: 100})
	if err != nil || len(listed.Records) != 4 {
		t.Errorf("List returned %d records, %v; want the 4 others", len(listed.Records), err)
	}
	if got := unfinished(t, s); !slices.Equal(got, []string{"lapsed"}) {
		t.Errorf("the unfinished keys are %q, want lapsed", got)
	}
	purge(t, s)
	expect(t, s, claimOf("step"), driver.DecisionCompleted) // its key may still need it

	res, err := s.Resolve(t.Context(), driver.ResolveParams{Key: p.Key, Action: driver.ResolveDiscard, Format: 1})
	if err != nil || !res.Applied {
		t.Errorf("discarding returned %+v, %v; want Applied", res, err)
	}
	expect(t, s, p, driver.DecisionClaimed)
}

func TestLargestRecordFitsTheLargestValue(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", driver.MaxKeyPart)
	key := driver.Key{Scope: long, ID: long}
	const large = math.MaxInt64
	r := storedRecord{
		Fence: large, Generation: large, Attempt: math.MaxInt32, Format: math.MaxInt32, State: driver.StateCompleted,
		ClaimedAt: large, End: large, Retention: large, Tombstone: large, ResumeAt: large,
		Owner: long[:driver.MaxOwner], Fingerprint: make([]byte, maxFingerprint), Payload: make([]byte, defaultMaxValueSize-recordOverhead),
		key: key, writtenAt: large, step: stepLink{recordIDOf(key), large, long},
		expiryEntry: newEntryKey(expiryFolder, large), unfinishedEntry: newEntryKey(recordIDOf(key).unfinishedEntryPrefix(), large),
	}
	if size := len(r.encode(nonce{})); size > defaultMaxValueSize {
		t.Errorf("the value has %d bytes, want up to %d", size, defaultMaxValueSize)
	}
	if size := len(stepLinkKey(recordIDOf(key), r.step)); size > 160 {
		t.Errorf("the longest key has %d characters, want up to 160", size)
	}
	if size := len(new(storedRecord).encode(nonce{})); size != 14 {
		t.Errorf("a marker has %d bytes, want 14", size)
	}
}

// The checksum is made to fit, so that the fuzzer reaches the fields.
func FuzzDecodedRecordSurvivesAnotherWrite(f *testing.F) {
	b, _ := loadFixture(f, 0)
	id := recordIDOf(claimOf("step").Key)
	value, _, _ := b.Get(f.Context(), id.key())
	f.Add(value[:len(value)-checksumSize])

	f.Fuzz(func(t *testing.T, body []byte) {
		r, n, err := decodeRecord(id, sealed(body))
		if err != nil {
			if !isUnreadable(err) {
				t.Errorf("got %v, want ErrCorrupt or ErrNewerFormat", err)
			}
			return
		}
		if again, _, err := decodeRecord(id, r.encode(n)); err != nil || !reflect.DeepEqual(again, r) {
			t.Errorf("got %+v, %v; want %+v", again, err, r)
		}
	})
}
