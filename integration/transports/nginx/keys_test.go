package nginx_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem/internal/testenv"
)

func TestKeyInTheBodyCountsOnlyIfTheHeaderIsIgnored(t *testing.T) {
	t.Parallel()
	for keyHeader, want := range map[string]answer{
		"first":   {status: http.StatusOK, body: "booking 2"},
		"ignored": {status: http.StatusOK, replayed: true, body: "booking 1"},
	} {
		policy := `policy: {guarantee: at-least-once, principal: X-Tenant, keyFrom: "json:order", keyHeader: ` + keyHeader + `}`
		address := loginWith(t, fromExample(t, ofLogin), gateway(t, booking(t, confirm), policy))
		wantAnswer(t, payWith(t, address, withKey("random-1"), `{"order":"7"}`), answer{status: http.StatusOK, body: "booking 1"})
		wantAnswer(t, payWith(t, address, withKey("random-2"), `{"order":"7"}`), want)
	}
}

// loggedRequest is a line in the guide's log of keys.
type loggedRequest struct {
	Time   time.Time `json:"time"`
	Tenant string    `json:"tenant"`
	Host   string    `json:"host"`
	Method string    `json:"method"`
	URI    string    `json:"uri"`
	Key    string    `json:"key"`
	Status string    `json:"status"`
}

// firstLoggedRequest waits for the first line of the log, which nginx writes after it sends the
// response.
func firstLoggedRequest(t *testing.T, path string) loggedRequest {
	t.Helper()
	for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(10 * time.Millisecond) {
		text, err := os.ReadFile(path)
		testenv.Must(t, err)
		if line, _, complete := strings.Cut(string(text), "\n"); complete {
			var logged loggedRequest
			testenv.Must(t, json.Unmarshal([]byte(line), &logged))
			return logged
		}
	}
	t.Fatal("nginx logged nothing")
	return loggedRequest{}
}

func TestLogOfKeysIsEnoughToRestoreAForgottenPayment(t *testing.T) {
	t.Parallel()
	const (
		policy = "policy: {principal: X-Tenant, guarantee: at-most-once, compare: %s}"
		key    = `"pay \"42\" \\"` // the log must escape it
	)
	instance := booking(t, confirm)
	log := filepath.Join(t.TempDir(), "keys.log")
	logging := strings.ReplaceAll(fromExample(t, "nginx-keys.conf"), "/var/log/nginx/keys.log", log)
	before := loginWith(t, logging+fromExample(t, ofLogin), gateway(t, instance, fmt.Sprintf(policy, "request")))
	wantAnswer(t, payWith(t, before, withKey(key), payment), answer{status: http.StatusOK, body: "booking 1"})

	logged := firstLoggedRequest(t, log)
	if logged.Status != "200" || logged.Time.IsZero() {
		t.Errorf("got %+v, want the status 200 and a time", logged)
	}

	restoredStore := "--store=sqlite:" + filepath.Join(t.TempDir(), "restored.db")
	known := service(t, func(w http.ResponseWriter, _ *http.Request) { confirm(w, 1) })
	temporary := gateway(t, known, fmt.Sprintf(policy, "nothing"), restoredStore)
	r, err := http.NewRequestWithContext(t.Context(), logged.Method, "http://"+temporary+logged.URI, http.NoBody)
	testenv.Must(t, err)
	r.Host = logged.Host
	r.Header = withKey(logged.Key)
	r.Header.Set("X-Tenant", logged.Tenant)
	res, err := client.Do(r)
	testenv.Must(t, err)
	testenv.Must(t, res.Body.Close())

	after := login(t, gateway(t, instance, fmt.Sprintf(policy, "request"), restoredStore))
	wantAnswer(t, payWith(t, after, withKey(key), payment), answer{status: http.StatusOK, replayed: true, body: "booking 1"})
}
