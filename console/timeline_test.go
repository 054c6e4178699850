package console_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/console"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestTimelineSaysHowLongARecordHasExistedAndIsKept(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op, d := payments(t)
		pages, err := console.New(d)
		testenv.Must(t, err)
		lose(t, op, "lost")
		lose(t, op, "settled")
		_, err = d.Claim(t.Context(), driver.ClaimParams{
			Key: driver.Key{Scope: "payments", ID: "running"}, Token: driver.Token{1}, Format: 1, Guarantee: driver.AtLeastOnce,
			Lease: 3 * time.Hour, OnLapse: driver.TakeOver, Retention: time.Hour,
		})
		testenv.Must(t, err)
		lose(t, stores.Operation(t, "payments", d, idem.AtLeastOnce), "released")
		time.Sleep(2 * time.Hour)
		testenv.Must(t, op.Resolve(t.Context(), "settled", idem.Succeeded("ch_9")))
		for key, says := range map[string][]string{
			"settled":  {"outcome recorded after 2 hours", "succeeded for 0s"},
			"released": {"began 2 hours ago, no end recorded"},
			"lost":     {"became unknown after 0s", "unknown for 2 hours", "kept forever"},
			"running":  {"running for 2 hours", "lease expires in 1 hour"},
		} {
			answer := httptest.NewRecorder()
			pages.ServeHTTP(answer, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/record?scope=payments&key="+key, http.NoBody))
			for _, text := range says {
				if !strings.Contains(answer.Body.String(), ">"+text+"</span>") {
					t.Errorf("the timeline does not contain %q\n%s", text, answer.Body)
				}
			}
		}
	})
}

func TestTimelineCountsALongRetentionInDays(t *testing.T) {
	t.Parallel()
	d := stores.Memory(t)
	op := stores.Operation(t, "payments", d, idem.AtLeastOnce, idem.WithRetention(13*24*time.Hour+12*time.Hour))
	testenv.Must(t, idem.Do(t.Context(), "kept", func(context.Context) error { return nil }, idem.On(op)))
	if p := pageOf(t, open(t, d), "kept"); !p.says("kept for another 13 days") {
		t.Errorf("want 13 days, but got %s", p.body)
	}
}
