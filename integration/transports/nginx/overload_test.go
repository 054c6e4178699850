package nginx_test

import (
	"context"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

// limitedLogin is like login, but adds the guide's limit on concurrent requests, with a single
// slot.
func limitedLogin(t *testing.T, gateway string) string {
	t.Helper()
	const serverHeading, locationHeading = "# In your server block:\n", "# In each location that leads to the gateway:\n"
	limit := strings.Replace(fromExample(t, "nginx-limit.conf"), "limit_conn requests 50;", "limit_conn requests 1;", 1)
	httpBlock, rest, _ := strings.Cut(limit, serverHeading)
	serverBlock, location, found := strings.Cut(rest, locationHeading)
	if !found {
		t.Fatal("the guide's limit doesn't say which part belongs in which block")
	}
	return loginWith(t, strings.NewReplacer(
		serverHeading, httpBlock+serverHeading+serverBlock,
		"location / {\n", "location / {\n"+location,
	).Replace(fromExample(t, ofLogin)), gateway)
}

// keyedService is a service behind the gateway. A request's key decides what it does.
type keyedService struct {
	gateway string

	runs         atomic.Int64
	slowArrived  chan struct{}
	slowMayLeave context.CancelFunc
}

func newKeyedService(t *testing.T) *keyedService {
	t.Helper()
	s := &keyedService{slowArrived: make(chan struct{}, 1)}
	var held context.Context
	held, s.slowMayLeave = context.WithCancel(t.Context())
	s.gateway = gateway(t, service(t, func(w http.ResponseWriter, r *http.Request) {
		s.runs.Add(1)
		switch r.Header.Get("Idempotency-Key") {
		case "slow":
			s.slowArrived <- struct{}{}
			<-held.Done()
		case "declined":
			w.WriteHeader(http.StatusPaymentRequired)
		case "unavailable":
			w.WriteHeader(http.StatusServiceUnavailable)
		case "crashed":
			panic(http.ErrAbortHandler)
		}
	}), fromGuide(t, "upstream:"))
	return s
}

// startSlow sends a request that the service holds, and returns when it arrives. The client leaves
// when ctx is done.
func (s *keyedService) startSlow(ctx context.Context, t *testing.T, method, address string) (clientReturned <-chan struct{}) {
	t.Helper()
	r, err := http.NewRequestWithContext(ctx, method, "http://"+address+"/payments", http.NoBody)
	testenv.Must(t, err)
	r.Header = withKey("slow")
	returned := make(chan struct{})
	go func() {
		defer close(returned)
		if res, err := patientClient.Do(r); err == nil {
			_ = res.Body.Close()
		}
	}()
	<-s.slowArrived
	return returned
}

// verdict is what a client needs in order to decide whether to retry.
type verdict struct {
	status               int
	replayed, retryAfter bool
}

var refused = verdict{status: http.StatusServiceUnavailable, retryAfter: true}

func wantVerdict(t *testing.T, address, key string, want verdict) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+address+"/payments", http.NoBody)
	testenv.Must(t, err)
	r.Header = withKey(key)
	res, err := client.Do(r)
	testenv.Must(t, err)
	defer res.Body.Close()
	_, err = io.Copy(io.Discard, res.Body)
	testenv.Must(t, err)
	if got := (verdict{res.StatusCode, res.Header.Get("Idempotency-Replayed") != "", res.Header.Get("Retry-After") != ""}); got != want {
		t.Errorf("%s: got %+v, want %+v", key, got, want)
	}
}

func TestLimitAsksForARetryOnlyOfTheRequestsThatItRefuses(t *testing.T) {
	t.Parallel()
	s := newKeyedService(t)
	finalVerdicts := map[string]verdict{
		"paid":        {status: http.StatusOK, replayed: true},
		"declined":    {status: http.StatusPaymentRequired, replayed: true},
		"unavailable": {status: http.StatusServiceUnavailable, replayed: true},
		"crashed":     {status: http.StatusConflict},
	}
	before := login(t, s.gateway)
	for key := range finalVerdicts {
		payWith(t, before, withKey(key), "")
	}

	limited := limitedLogin(t, s.gateway)
	slowReturned := s.startSlow(t.Context(), t, http.MethodPost, limited)
	for _, key := range []string{"paid", "declined", "unavailable", "crashed", "slow", "new"} {
		wantVerdict(t, limited, key, refused)
	}
	s.slowMayLeave()
	<-slowReturned

	for key, want := range finalVerdicts {
		wantVerdict(t, limited, key, want)
	}
	wantVerdict(t, limited, "slow", verdict{status: http.StatusOK, replayed: true})
	wantVerdict(t, limited, "new", verdict{status: http.StatusOK})
	if runs := s.runs.Load(); runs != 6 {
		t.Errorf("got %d runs, want one for each of the 6 keys", runs)
	}
}

func TestRequestKeepsItsSlotAfterItsClientLeaves(t *testing.T) {
	t.Parallel()
	s := newKeyedService(t)
	limited := limitedLogin(t, s.gateway)
	ctx, leave := context.WithCancel(t.Context())
	left := s.startSlow(ctx, t, http.MethodPost, limited)
	leave()
	<-left
	for _, key := range []string{"first", "second", "third"} {
		wantVerdict(t, limited, key, refused)
	}
}

func TestLongReadTakesNoSlot(t *testing.T) {
	t.Parallel()
	s := newKeyedService(t)
	limited := limitedLogin(t, s.gateway)
	s.startSlow(t.Context(), t, http.MethodGet, limited)
	wantVerdict(t, limited, "new", verdict{status: http.StatusOK})
}
