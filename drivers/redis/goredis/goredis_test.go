package idemgoredis_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"

	"github.com/idem-go/idem/driver"
	idemredis "github.com/idem-go/idem/drivers/redis"
	idemgoredis "github.com/idem-go/idem/drivers/redis/goredis"
	"github.com/idem-go/idem/internal/failure"
	"github.com/idem-go/idem/internal/testenv"
)

func TestClientDoesNotRepeatAClaimWhoseReplyWasLost(t *testing.T) {
	t.Parallel()
	client, w := watched(t, standalone(t))
	s := open(t, client)
	_, err := s.Claim(t.Context(), claimOf("before")) // the server may not know the script yet
	testenv.Must(t, err)
	p := claimOf("key")
	w.lose("EVALSHA")
	sent := w.of(func() {
		if _, err := s.Claim(t.Context(), p); err == nil || errors.Is(err, driver.ErrConflict) || errors.Is(err, driver.ErrBusy) {
			t.Errorf("the claim returned %v, want an unknown failure", err)
		}
	})
	if !slices.Equal(sent, []string{"EVALSHA"}) {
		t.Errorf("the claim sent %q, want one EVALSHA", sent)
	}
	w.lose("")
	if res, err := s.Claim(t.Context(), p); err != nil || !res.Own {
		t.Errorf("the same claim returned %+v, %v; want Own", res, err)
	}
}

func TestWaitIsSentOnTheConnectionOfTheClaim(t *testing.T) {
	t.Parallel()
	for name, options := range map[string]func(testing.TB) *redis.UniversalOptions{"cluster": cluster, "Sentinel": sentinel} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			client, w := watched(t, options(t))
			s := open(t, client, idemredis.WithWaitReplicas(1, time.Hour))
			for i := range 20 { // the keys are on all nodes
				sent := w.of(func() {
					res, err := s.Claim(t.Context(), claimOf(fmt.Sprint("key ", i)))
					if err != nil || res.Decision != driver.DecisionClaimed {
						t.Errorf("the claim returned %+v, %v", res, err)
					}
				})
				if !strings.HasSuffix(strings.Join(sent, " "), " WAIT") || slices.Contains(sent, "WAIT") {
					t.Errorf("the claim sent %q, want WAIT after the claim on the same connection", sent)
				}
			}
			if left := time.Until(w.deadline()); left < 30*time.Minute {
				t.Errorf("the client waits for the reply to WAIT for up to %v, want an hour", left)
			}
			hasty := open(t, client, idemredis.WithWaitReplicas(9, time.Millisecond))
			if _, err := hasty.Claim(t.Context(), claimOf("key")); !errors.Is(err, driver.ErrBusy) {
				t.Errorf("a claim that waits for 9 replicas returned %v, want ErrBusy", err)
			}
		})
	}
}

func TestVerifyChecksEveryMaster(t *testing.T) {
	t.Parallel()
	s := open(t, dial(t, cluster(t)))
	_, err := s.Verify(t.Context(), driver.VerifyParams{Guarantees: driver.GuaranteeSet(driver.AtMostOnce)})
	if !errors.Is(err, driver.ErrUnfit) || strings.Count(err.Error(), "appendonly yes") != 3 {
		t.Errorf("Verify returned %v, want an error for each of 3 masters", err)
	}
}

func TestVerifyReadsTheSettingsWithBothProtocols(t *testing.T) {
	t.Parallel()
	for _, protocol := range []int{2, 3} { // their replies to CONFIG GET differ
		o := standalone(t)
		o.Protocol = protocol
		s := open(t, dial(t, o))
		res, err := s.Verify(t.Context(), driver.VerifyParams{Guarantees: driver.GuaranteeSet(driver.AtLeastOnce)})
		if err != nil || len(res.Warnings) > 0 {
			t.Errorf("protocol %d: %q, %v; want no warning", protocol, res.Warnings, err)
		}
	}
}

func TestStoresOfRueidisAndGoRedisOverlap(t *testing.T) {
	t.Parallel()
	for name, options := range map[string]func(testing.TB) *redis.UniversalOptions{"standalone": standalone, "cluster": cluster} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := options(t)
			client, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: o.Addrs, DisableCache: true})
			testenv.Must(t, err)
			t.Cleanup(client.Close)
			a, err := idemredis.New(client)
			testenv.Must(t, err)
			b, err := idemgoredis.New(dial(t, o))
			testenv.Must(t, err)
			if !a.Overlaps(driver.OverlapParams{Scope: "x", Other: b, OtherScope: "x"}).Overlap {
				t.Error("the stores do not overlap")
			}
		})
	}
}

func TestErrorsOfGoRedisAreClassified(t *testing.T) {
	t.Parallel()
	client := dial(t, standalone(t))
	for text, want := range map[string]driver.FailureKind{
		"READONLY You can't write against a read only replica.":  driver.KindInfrastructure,
		"OOM command not allowed when used memory > 'maxmemory'": driver.KindInfrastructure,
		"NOPERM this user has no permissions":                    driver.KindInfrastructure,
		"WRONGTYPE Operation against a key":                      driver.KindBug,
		"CUSTOM of a module":                                     driver.KindUnknown,
	} {
		err := client.Process(t.Context(), once{redis.NewCmd(t.Context(), "EVAL", "return redis.error_reply(ARGV[1])", 0, text)})
		if got := failure.Classify(fmt.Errorf("wrapped: %w", err)); got != want {
			t.Errorf("%v is %v, want %v", err, got, want)
		}
	}
	if got := failure.Classify(client.Get(t.Context(), newPrefix()).Err()); got != driver.KindUnknown {
		t.Errorf("redis.Nil is %v, want Unknown", got)
	}
	closed := redis.NewClient(&redis.Options{Addr: testenv.Nobody})
	testenv.Must(t, closed.Close())
	if err := closed.Ping(t.Context()).Err(); failure.Classify(err) != driver.KindInfrastructure {
		t.Errorf("%v is %v, want Infrastructure", err, failure.Classify(err))
	}
}

// once is a command that the client does not repeat.
type once struct{ *redis.Cmd }

func (once) NoRetry() bool { return true }

func TestOtherClientsAreRefused(t *testing.T) {
	t.Parallel()
	ring := redis.NewRing(&redis.RingOptions{Addrs: map[string]string{"a": testenv.Nobody}})
	t.Cleanup(func() { testenv.Must(t, ring.Close()) })
	for _, client := range []redis.UniversalClient{nil, (*redis.Client)(nil), (*redis.ClusterClient)(nil), ring} {
		if s, err := idemgoredis.New(client); err == nil || s != nil {
			t.Errorf("New(%T) = %v, %v; want an error", client, s, err)
		}
	}
}

func TestClusterClientIsAcceptedWithoutContactingAServer(t *testing.T) {
	t.Parallel()
	client := dial(t, &redis.UniversalOptions{Addrs: []string{testenv.Nobody}, IsClusterMode: true})
	if _, err := idemgoredis.New(client); err != nil {
		t.Errorf("got %v, want a store", err)
	}
}
