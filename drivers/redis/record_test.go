package idemredis_test

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"reflect"
	"testing"
	"time"

	"github.com/redis/rueidis"

	"github.com/idem-go/idem/driver"
	idemredis "github.com/idem-go/idem/drivers/redis"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// write stores a value in the Redis key of a record.
func (b *testStore) write(k driver.Key, value []byte) {
	b.t.Helper()
	do(b.t, b.client, "SET", b.physical(k), rueidis.BinaryString(value))
}

// read returns the value in the Redis key of a record, or nil if there is none.
func (b *testStore) read(k driver.Key) []byte {
	b.t.Helper()
	value, err := b.client.Do(b.t.Context(), b.client.B().Get().Key(b.physical(k)).Build()).AsBytes()
	if rueidis.IsRedisNil(err) {
		return nil
	}
	testenv.Must(b.t, err)
	return value
}

// each calls every method that reads the record of the key, and passes the errors to f.
func (b *testStore) each(p driver.ClaimParams, f func(call string, err error)) {
	res, err := b.Claim(b.t.Context(), p)
	if err == nil && res.Decision == 0 {
		b.t.Errorf("the claim has no decision: %+v", res)
	}
	f("Claim", err)
	_, err = b.Complete(b.t.Context(), completionOf(p, "x"))
	f("Complete", err)
	_, err = b.Renew(b.t.Context(), driver.RenewParams{Key: p.Key, Token: p.Token, Lease: time.Minute})
	f("Renew", err)
	_, err = b.Release(b.t.Context(), driver.ReleaseParams{Key: p.Key, Token: p.Token})
	f("Release", err)
	_, err = b.Resolve(b.t.Context(), driver.ResolveParams{Key: p.Key, Fence: 1, Action: driver.ResolveForget, Format: 1})
	f("Resolve", err)
	_, err = b.Inspect(b.t.Context(), driver.InspectParams{Key: p.Key})
	f("Inspect", err)
}

// refuses checks that every method returns the error want, and that the record does not change.
func (b *testStore) refuses(what string, p driver.ClaimParams, want error) {
	b.t.Helper()
	before := b.read(p.Key)
	b.each(p, func(call string, err error) {
		if !errors.Is(err, want) {
			b.t.Errorf("%s: %s returned %v, want %v", what, call, err, want)
		}
	})
	if after := b.read(p.Key); !bytes.Equal(before, after) {
		b.t.Errorf("%s was changed from %q to %q", what, before, after)
	}
}

func TestCorruptRecordIsNotChanged(t *testing.T) {
	t.Parallel()
	s := setup(t)
	p := atMostOnceOf("key")
	p.Fingerprint, p.Owner = []byte("v1: mine"), "host-1"
	s.mustClaim(p, driver.DecisionClaimed)
	sound := s.read(p.Key)
	for what, spoil := range map[string]func(b []byte) []byte{
		"an empty string":                      func([]byte) []byte { return []byte{} },
		"the value of another program":         func([]byte) []byte { return []byte(`{"status":"done"}`) },
		"a cut head":                           func(b []byte) []byte { return b[:83] },
		"a cut fingerprint":                    func(b []byte) []byte { return b[:90] },
		"a cut owner":                          func(b []byte) []byte { return b[:len(b)-1] },
		"a claim with an outcome":              func(b []byte) []byte { return append(b, 'x') },
		"version 0":                            func(b []byte) []byte { b[4] = 0; return b },
		"no state":                             func(b []byte) []byte { b[5] = 0; return b },
		"state Expired, which is never stored": func(b []byte) []byte { b[5] = 4; return b },
		"an unknown state":                     func(b []byte) []byte { b[5] = 6; return b },
		"no OnLapse":                           func(b []byte) []byte { b[6] = 0; return b },
		"no guarantee":                         func(b []byte) []byte { b[7] = 0; return b },
		"attempt 0":                            func(b []byte) []byte { clear(b[11:15]); return b },
		"format 0":                             func(b []byte) []byte { clear(b[15:19]); return b },
		"fence 0":                              func(b []byte) []byte { clear(b[35:43]); return b },
		"a negative fence":                     func(b []byte) []byte { b[35] = 0xff; return b },
		"generation 0":                         func(b []byte) []byte { clear(b[43:51]); return b },
		"no time of its claim":                 func(b []byte) []byte { clear(b[51:59]); return b },
		"a claim without an end":               func(b []byte) []byte { clear(b[59:67]); return b },
		"a negative retention":                 func(b []byte) []byte { b[74] = 0xfe; return b },
		"a negative tombstone":                 func(b []byte) []byte { b[75] = 0xfe; return b },
		"no outcome":                           func(b []byte) []byte { b[5] = 2; return b },
	} {
		s.write(p.Key, spoil(bytes.Clone(sound)))
		s.refuses(what, p, driver.ErrCorrupt)
	}
	s.write(p.Key, sound)
	s.mustHold(p)
}

func TestRecordOfANewerVersionIsNotChanged(t *testing.T) {
	t.Parallel()
	s := setup(t)
	p := claimOf("key")
	s.mustClaim(p, driver.DecisionClaimed)
	newer := s.read(p.Key)
	newer[4] = 2
	s.write(p.Key, newer)
	s.refuses("a newer record", p, driver.ErrNewerFormat)
	s.write(p.Key, append(newer[:5], "an unknown layout"...))
	s.refuses("a newer record of another layout", p, driver.ErrNewerFormat)
}

func TestRedisKeyOfAnotherTypeIsNotChanged(t *testing.T) {
	t.Parallel()
	s := setup(t)
	p := claimOf("key")
	name := s.physical(p.Key)
	for _, command := range [][]string{
		{"HSET", name, "field", "value"},
		{"RPUSH", name, "element"},
		{"SADD", name, "member"},
		{"ZADD", name, "1", "member"},
		{"XADD", name, "*", "field", "value"},
	} {
		do(t, s.client, "DEL", name)
		do(t, s.client, command...)
		kind, err := do(t, s.client, "TYPE", name).ToString()
		testenv.Must(t, err)
		s.each(p, func(call string, err error) {
			if !errors.Is(err, driver.ErrCorrupt) {
				t.Errorf("with a %s, %s returned %v; want ErrCorrupt", kind, call, err)
			}
		})
		if now, _ := do(t, s.client, "TYPE", name).ToString(); now != kind {
			t.Errorf("the %s has become a %s", kind, now)
		}
	}
}

// Whatever a record contains, no call may panic, and no script may fail.
func TestRandomlyDamagedRecordsAreHandled(t *testing.T) {
	t.Parallel()
	s := setup(t)
	p := claimOf("key")
	p.Fingerprint, p.Owner = []byte("v1: mine"), "host-1"
	s.mustClaim(p, driver.DecisionClaimed)
	claimed := s.read(p.Key)
	s.mustComplete(p, "outcome")
	completed := s.read(p.Key)
	r := rand.New(rand.NewPCG(1, 2))
	for range 300 {
		damaged := bytes.Clone(claimed)
		if r.IntN(2) == 0 {
			damaged = bytes.Clone(completed)
		}
		for range 1 + r.IntN(3) {
			damaged[r.IntN(len(damaged))] ^= byte(1 << r.IntN(8))
		}
		damaged = damaged[:len(damaged)-r.IntN(2)*r.IntN(len(damaged))]
		s.write(p.Key, damaged)
		s.each(p, func(call string, err error) {
			if err != nil && !errors.Is(err, driver.ErrCorrupt) && !errors.Is(err, driver.ErrNewerFormat) && !errors.Is(err, driver.ErrLost) {
				t.Errorf("%q: %s returned %v", damaged, call, err)
			}
		})
	}
}

func TestLayoutOfARecord(t *testing.T) {
	t.Parallel()
	s := setup(t)
	p := atMostOnceOf("key")
	p.Token = driver.Token([]byte("0123456789abcdef"))
	p.Fingerprint, p.Owner, p.Tombstone, p.Format = []byte("v1: mine"), "host-1", time.Second, 7
	won := s.mustClaim(p, driver.DecisionClaimed)
	got := s.read(p.Key)
	for i, from := range []int{35, 43, 51} { // fence, generation and the time of the claim are the same number
		if !bytes.Equal(got[from:from+8], got[35:43]) {
			t.Errorf("number %d is %x, want that of the fence", i, got[from:from+8])
		}
	}
	clear(got[35:67])
	want := "idem\x01\x01\x02\x02\x00\x00\x08\x00\x00\x00\x01\x00\x00\x00\x07" + "0123456789abcdef" + string(make([]byte, 32)) +
		"\xff\xff\xff\xff\xff\xff\xff\xff" + "\x00\x00\x00\x00\x00\x0f\x42\x40" + "\x06" + "v1: mine" + "host-1"
	if string(got) != want {
		t.Errorf("the record is\n%q, want\n%q", got, want)
	}
	if won.ClaimedAt.UnixMicro() != won.Fence {
		t.Errorf("the fence %d is not the time %d", won.Fence, won.ClaimedAt.UnixMicro())
	}
}

// A claim of a new key takes a shorter path (grant.lua). Its record must be the same as the one
// written by a claim of a released key.
func TestNewKeyIsClaimedLikeAReleasedOne(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]func(*driver.ClaimParams){
		"AtLeastOnce":                  func(p *driver.ClaimParams) { p.OnLapse, p.Guarantee = driver.TakeOver, driver.AtLeastOnce },
		"AtMostOnce, kept for ever":    func(p *driver.ClaimParams) { p.Retention = driver.RetainForever },
		"AtMostOnce, with a tombstone": func(p *driver.ClaimParams) { p.Tombstone = time.Hour },
		"AtMostOnce, kept for 2 s":     func(p *driver.ClaimParams) { p.Retention, p.Tombstone = time.Second, time.Second },
		"a tombstone for ever":         func(p *driver.ClaimParams) { p.Tombstone = driver.RetainForever },
		"no fingerprint":               func(p *driver.ClaimParams) { p.Fingerprint = nil },
	} {
		s := setup(t)
		p := atMostOnceOf("key")
		p.Retention, p.Fingerprint, p.Owner, p.Format = time.Hour, []byte("v1: mine"), "host-1", 7
		c(&p)
		claim := func() (driver.ClaimResult, []byte, time.Duration) {
			res := s.mustClaim(p, driver.DecisionClaimed)
			record := s.read(p.Key)
			clear(record[11:15]) // attempt
			clear(record[19:67]) // token and times
			res.Fence, res.Generation, res.Attempt, res.ClaimedAt, res.DecidedAt = 0, 0, 0, time.Time{}, time.Time{}
			res.Fingerprint = nil // the previous one
			return res, record, s.life(p.Key)
		}
		res, record, life := claim()
		_, err := s.Release(t.Context(), driver.ReleaseParams{Key: p.Key, Token: p.Token, Keep: time.Hour})
		testenv.Must(t, err)
		p.Token = stores.NewToken()
		resAgain, recordAgain, lifeAgain := claim()
		if !reflect.DeepEqual(res, resAgain) {
			t.Errorf("%s: %+v, then %+v", name, res, resAgain)
		}
		if !bytes.Equal(record, recordAgain) {
			t.Errorf("%s: the record is %q, then %q", name, record, recordAgain)
		}
		if (life - lifeAgain).Abs() > 10*time.Second {
			t.Errorf("%s: the record is kept for %v, then for %v", name, life, lifeAgain)
		}
	}
}

func TestUnreadableRecordStopsNoWorkOnOtherRecords(t *testing.T) {
	t.Parallel()
	b, p := setup(t), claimOf("pay-1")
	claim := b.mustClaim(p, driver.DecisionClaimed)
	step := b.claimStep(p, claim.Generation)
	b.completeAsExpired(p)
	b.write(p.Key, []byte("idem\x01"))

	for name, call := range map[string]storeCall{
		"Purge":    callWith((*idemredis.Store).Purge, driver.PurgeParams{Limit: 1}),
		"Postpone": callWith((*idemredis.Store).Postpone, driver.PostponeParams{Key: p.Key, For: time.Hour, Format: 1}),
		"a step":   callWith((*idemredis.Store).Complete, step),
	} {
		if err := call(t.Context(), b.Store); err != nil {
			t.Errorf("%s: got %v, want no error", name, err)
		}
	}
}

func TestStepWhoseResultWasNotStoredIsNotListed(t *testing.T) {
	t.Parallel()
	b, p := setup(t), claimOf("pay-1")
	claim := b.mustClaim(p, driver.DecisionClaimed)
	step := b.claimStep(p, claim.Generation)
	step.Token[0]++
	if _, err := b.Complete(t.Context(), step); !errors.Is(err, driver.ErrLost) {
		t.Fatalf("got %v, want ErrLost", err)
	}
	if res, err := b.Steps(t.Context(), driver.StepsParams{Key: p.Key, Generation: claim.Generation}); err != nil || len(res.Steps) != 0 {
		t.Errorf("got %+v and %v, want no steps", res.Steps, err)
	}
}

func TestKeyOfANewerFormatIsNotPostponed(t *testing.T) {
	t.Parallel()
	b, p := setup(t), claimOf("pay-1")
	p.Format = 2
	postponement := driver.PostponeParams{Key: p.Key, Fence: b.releaseUnfinished(p).Fence, For: time.Hour, Format: 1}
	if res, err := b.Postpone(t.Context(), postponement); err != nil || res.Postponed {
		t.Errorf("got %+v and %v, want no change", res, err)
	}
}
