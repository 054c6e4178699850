package idempgx_test

import (
	"testing"

	"github.com/idem-go/idem/internal/testenv/suites/backlog"
)

func TestResumeSharesItsPoll(t *testing.T) {
	t.Parallel()
	_, pool := schemaWith(t)
	store := openStore(t, pool)
	backlog.FillScopes(t, store).WantExactPoll(t, store)
}
