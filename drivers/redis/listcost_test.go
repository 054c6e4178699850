package idemredis_test

import (
	"context"
	"strconv"
	"strings"
	"testing"

	"github.com/redis/rueidis"

	"github.com/idem-go/idem/driver"
	idemredis "github.com/idem-go/idem/drivers/redis"
	"github.com/idem-go/idem/internal/testenv"
)

// pipelineMeter is a client for listing that measures the pipelines it's given.
type pipelineMeter struct {
	idemredis.Client

	server          rueidis.Client
	scripts         int
	longestPipeline int
}

func (*pipelineMeter) Addrs() []string { return nil }

func (*pipelineMeter) Nodes(context.Context) (map[string]idemredis.Client, error) {
	return map[string]idemredis.Client{}, nil
}

func (m *pipelineMeter) Do(ctx context.Context, commands ...idemredis.Command) (replies []idemredis.Reply) {
	m.longestPipeline = max(m.longestPipeline, len(commands))
	for _, c := range commands {
		if c[0] == "EVALSHA" {
			m.scripts++
		}
		value, err := m.server.Do(ctx, m.server.B().Arbitrary(c[0]).Args(c[1:]...).Build()).ToAny()
		replies = append(replies, idemredis.Reply{Value: value, Err: err})
	}
	return replies
}

func TestListWithAStateSendsSmallPipelinesAndReadsNoOtherKeySpace(t *testing.T) {
	t.Parallel()
	s := setup(t)
	const records = 600
	parallel(records, func(i int) { s.mustClaim(claimOf(strconv.Itoa(i)), driver.DecisionClaimed) })

	for keySpace, want := range map[string]int{"payments": records, "pay": 0} {
		meter := &pipelineMeter{server: s.client}
		store, err := idemredis.NewWithClient(meter, idemredis.WithPrefix(s.prefix))
		testenv.Must(t, err)

		listed := map[driver.Key]bool{}
		p := driver.ListParams{KeySpace: keySpace, State: driver.StateClaimed, Limit: 2000}
		testenv.Must(t, (&testStore{Store: store, t: t}).list(p, func(r driver.Record) { listed[r.Key] = true }))
		if len(listed) != want || want == 0 && meter.scripts > 0 || meter.longestPipeline > 25 {
			t.Errorf("%s: got %d records from %d scripts in pipelines of up to %d, want %d in pipelines of up to 25",
				keySpace, len(listed), meter.scripts, meter.longestPipeline, want)
		}
	}
}

func TestCursorOfALargePageFitsOnACommandLine(t *testing.T) {
	t.Parallel()
	s := setup(t)
	parallel(1500, func(i int) { s.mustClaim(claimOf(strings.Repeat("k", 150)+strconv.Itoa(i)), driver.DecisionClaimed) })

	// SCAN may return a few more keys than it was asked for, and each takes about 350 bytes here.
	const maxCursor = 16 << 10
	p := driver.ListParams{Limit: 500}
	for {
		page, err := s.List(t.Context(), p)
		testenv.Must(t, err)
		if len(page.Next) > maxCursor {
			t.Fatalf("got a cursor of %d bytes, want at most %d", len(page.Next), maxCursor)
		}
		if page.Next == "" {
			return
		}
		p.After = page.Next
	}
}

// idem list counts each page as Limit records, so short pages would make it stop before it has read
// as many as --scan asks for.
func TestPageIsFullAlthoughTheDatabaseHasOtherKeys(t *testing.T) {
	t.Parallel()
	s, neighbor := setup(t), setup(t)
	parallel(600, func(i int) {
		s.mustClaim(claimOf(strconv.Itoa(i)), driver.DecisionClaimed)
		neighbor.mustClaim(claimOf(strconv.Itoa(i)), driver.DecisionClaimed)
	})

	const limit = 500
	page, err := s.List(t.Context(), driver.ListParams{Limit: limit})
	testenv.Must(t, err)
	if len(page.Records) != limit {
		t.Errorf("got %d records, want %d", len(page.Records), limit)
	}
}
