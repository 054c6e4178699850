package kvtest

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	idemkv "github.com/idem-go/idem/drivers/kv"
	"github.com/idem-go/idem/internal/base/wait"
	"github.com/idem-go/idem/internal/testenv/fakes/kvmem"
)

// slow is a correct backend whose writes take time. Like some servers for S3, it makes the loser of
// a race wait longer.
type slow struct {
	*kvmem.Backend

	write, mismatch time.Duration
	timeout         error // what the client returns if a context ends
}

func (b slow) Put(ctx context.Context, key string, value []byte, revision string) (string, bool, error) {
	newRevision, written, err := b.Backend.Put(ctx, key, value, revision)
	pause := b.write
	if !written {
		pause = b.mismatch
	}
	if err == nil && !wait.Sleep(ctx, pause) {
		return "", false, b.timeout
	}
	return newRevision, written, err
}

// verdicts returns what Run would print for the rules that fail.
func verdicts(t *testing.T, open func() idemkv.Backend) (found []string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		for _, r := range rules {
			if err := r.run(t, Config{Open: func(testing.TB) idemkv.Backend { return open() }}); err != nil {
				found = append(found, err.Error())
			}
		}
	})
	return found
}

func TestSlowBackendBreaksNoRule(t *testing.T) {
	t.Parallel()
	got := verdicts(t, func() idemkv.Backend {
		return slow{Backend: &kvmem.Backend{}, write: 3 * time.Second, mismatch: 20 * time.Second, timeout: context.DeadlineExceeded}
	})
	if len(got) > 0 {
		t.Errorf("got %q, want no failure", got)
	}
}

func TestRequestThatTimesOutIsNotCalledWrong(t *testing.T) {
	t.Parallel()
	for name, open := range map[string]func() idemkv.Backend{
		"limit of the test": func() idemkv.Backend {
			return slow{Backend: &kvmem.Backend{}, mismatch: time.Hour, timeout: errors.New("request aborted")}
		},
		"limit of the client": func() idemkv.Backend {
			return &mutated{data: &kvmem.Backend{},
				get: func(*mutated, string) ([]byte, string, error) { return nil, "", os.ErrDeadlineExceeded }}
		},
	} {
		got := verdicts(t, open)
		if all := strings.Join(got, "\n"); !strings.Contains(all, "too slow") || strings.Contains(all, "breaks") {
			t.Errorf("%s: got %q, want only that the backend is too slow", name, got)
		}
	}
}

func TestSlowBackendThatIsWrongBreaksItsRule(t *testing.T) {
	t.Parallel()
	got := verdicts(t, func() idemkv.Backend {
		return &mutated{data: &kvmem.Backend{}, put: func(m *mutated, key string, value []byte, revision string) (string, bool, error) {
			defer time.Sleep(20 * time.Second)
			return m.putInTwoSteps(key, value, revision)
		}}
	})
	if all := strings.Join(got, "\n"); !strings.Contains(all, "breaks this rule: Of concurrent Puts") {
		t.Errorf("got %q, want a broken rule about concurrent Puts", got)
	}
}
