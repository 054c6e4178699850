package idemredis_test

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemredis "github.com/idem-go/idem/drivers/redis"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestNumberOfCommandsPerCall(t *testing.T) {
	t.Parallel()
	client, p := through(t, standalone(t))
	s := setupOn(t, client)
	check := func(what, want string, f func()) {
		t.Helper()
		if got := p.names(f); got != want {
			t.Errorf("%s sends %q, want %q", what, got, want)
		}
	}
	op := stores.Operation(t, "payments", s.Store, idem.AtLeastOnce)
	once := stores.Operation(t, "transfers", s.Store, idem.AtMostOnce)
	pay := func(on *idem.Operation, key string) func() {
		return func() {
			_, err := idem.Execute(t.Context(), key, func(context.Context) (int, error) { return 500, nil }, idem.On(on))
			testenv.Must(t, err)
		}
	}
	pay(op, "before")() // the server may not know the scripts yet
	check("a first call", "EVALSHA EVALSHA", pay(op, "key"))
	check("a replay", "EVALSHA", pay(op, "key"))
	check("a first AtMostOnce call", "EVALSHA EVALSHA", pay(once, "key"))
	check("an AtMostOnce replay", "EVALSHA", pay(once, "key"))

	claim := claimOf("renewed")
	s.mustClaim(claim, driver.DecisionClaimed)
	s.mustHold(claim)
	check("a renewal", "EVALSHA", func() { s.mustHold(claim) })
}

func TestWaitingForReplicasTakesOneMoreRoundTrip(t *testing.T) {
	t.Parallel()
	_, master := pair(t)
	client, p := through(t, master.options())
	s := setupOn(t, client, idemredis.WithWaitReplicas(1, 10*time.Second))
	s.mustClaim(claimOf("before"), driver.DecisionClaimed)
	claim := claimOf("key")
	got := p.of(func() { s.mustClaim(claim, driver.DecisionClaimed) })
	// The last two commands are sent together.
	if len(got) != 3 || got[0][0] != "EVALSHA" || got[1][0] != "EVALSHA" || got[2][0] != "WAIT" {
		t.Errorf("a claim sends %q, want EVALSHA, and EVALSHA with WAIT", got)
	}
	s.mustComplete(claim, "x")
	if got := p.names(func() { s.mustClaim(claimOf("key"), driver.DecisionCompleted) }); got != "EVALSHA" {
		t.Errorf("a replay sends %q, want EVALSHA", got)
	}
}

// If the driver never sends a time of day, the application's clock cannot have an effect on the
// records.
func TestApplicationClockIsNotSent(t *testing.T) {
	t.Parallel()
	client, p := through(t, standalone(t))
	s := setupOn(t, client)
	sent := p.of(func() {
		claim := claimOf("key")
		claim.Tombstone = time.Hour
		won := s.mustClaim(claim, driver.DecisionClaimed)
		s.mustClaim(claimOf("key"), driver.DecisionInFlight)
		_, err := s.Renew(t.Context(), driver.RenewParams{Key: claim.Key, Token: claim.Token, Lease: time.Hour})
		testenv.Must(t, err)
		s.mustComplete(claim, "x")
		_, err = s.Resolve(t.Context(), driver.ResolveParams{Key: claim.Key, Fence: won.Fence + 1, Action: driver.ResolveForget, Format: 1})
		testenv.Must(t, err)
		released := claimOf("released")
		s.mustClaim(released, driver.DecisionClaimed)
		_, err = s.Release(t.Context(), driver.ReleaseParams{Key: released.Key, Token: released.Token, Keep: time.Hour})
		testenv.Must(t, err)
		testenv.Must(t, s.list(driver.ListParams{Limit: 10}))
	})
	now := time.Now()
	for _, command := range sent {
		for i, arg := range command {
			if i == 1 && command[0] == "EVAL" {
				continue // the text of a script that the server has not seen yet
			}
			n, err := strconv.ParseInt(arg, 10, 64)
			fence := i == 4 && len(command) == 11 // resolve.lua gets a fence, which is a time of the server
			for _, at := range []time.Time{time.Unix(n, 0), time.UnixMilli(n), time.UnixMicro(n), time.Unix(0, n)} {
				if err == nil && !fence && at.Sub(now).Abs() < 10*365*24*time.Hour {
					t.Errorf("%q has the time %v", command, at)
				}
			}
		}
	}
}
