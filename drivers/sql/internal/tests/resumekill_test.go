package tests_test

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

const (
	// If the environment variable resumingChild is set, the test binary runs resumeProcess.
	resumingChild testenv.Child[resumeSpec] = "IDEMSQL_TEST_RESUME"

	resumers = 12 // the number of processes
)

// resumeSpec tells a process which payments to take.
type resumeSpec struct {
	Driver   string `json:"driver"`
	DSN      string `json:"dsn"`
	Table    string `json:"table"`
	Ledger   string `json:"ledger"`
	Number   int    `json:"number"` // of the process
	Payments int    `json:"payments"`
}

// steps are the steps of a payment.
var steps = []string{"charge", "order", "mail"}

// fenceSeparator comes before the run's fence in the ledger's line for a step.
const fenceSeparator = " with fence "

// impatience makes the client of a payment cancel its call during a step.
type impatience struct {
	during string
	leave  func()
}

type impatienceKey struct{}

// resumeProcess takes payments, many of which are cancelled by their clients, and resumes
// unfinished ones. It runs until it is killed.
func resumeProcess(r resumeSpec) error {
	db, err := sqlx.Open(r.Driver, r.DSN)
	if err != nil {
		return err
	}
	db.SetMaxOpenConns(5)
	store, err := idemsql.New(context.Background(), db, idemsql.WithTable(r.Table))
	if err != nil {
		return err
	}
	payments, payOnce, err := r.wrap(&noting{store, r.Ledger}, r.pay)
	if err != nil {
		return err
	}
	go func() {
		for i := r.Number; i < r.Payments; i += resumers {
			client, leave := context.WithCancel(context.Background())
			step := append(slices.Clone(steps), "never")[rand.IntN(len(steps)+1)]
			client = context.WithValue(client, impatienceKey{}, impatience{step, leave})
			_, _ = payOnce(client, order{fmt.Sprint("pay-", i), 500})
			leave()
		}
		_ = appendLine(r.Ledger, fmt.Sprint("taken ", r.Number))
	}()
	return payments.Resume(context.Background())
}

func (r resumeSpec) wrap(
	store driver.Driver, pay func(context.Context, order) (string, error),
) (*idem.Operation, func(context.Context, order) (string, error), error) {
	payments, err := idem.New("payments", store, idem.AtLeastOnce, idem.WithLeaseTTL(time.Second))
	if err != nil {
		return nil, nil, err
	}
	payOnce, err := idem.Wrap(payments, "pay", orderID, pay, idem.Resumable(), idem.WithoutFingerprint())
	return payments, payOnce, err
}

// pay has three steps, each with an effect.
func (r resumeSpec) pay(ctx context.Context, o order) (string, error) {
	attempt, _ := idem.FromContext(ctx)
	for _, step := range steps {
		_, err := idem.Step(ctx, step, func(context.Context) (int, error) {
			err := appendLine(r.Ledger, fmt.Sprint("ran ", step, " ", o.ID, fenceSeparator, attempt.Fence()))
			if client, ok := ctx.Value(impatienceKey{}).(impatience); ok && client.during == step {
				client.leave()
			}
			time.Sleep(rand.N(10 * time.Millisecond)) // the time that an external service would take
			return 0, err
		})
		if err == nil {
			err = ctx.Err()
		}
		if err != nil {
			return "", err
		}
	}
	return "paid " + o.ID, nil
}

// noting is a store that writes into the ledger which steps it has recorded.
type noting struct {
	*idemsql.Store

	ledger string
}

// stepOf matches the ID of the record of a step. It finds the payment and the name of the step.
var stepOf = regexp.MustCompile(`^\d+:(pay-\d+),\d+:\d+,\d+:\d+:(\w+),`)

func (n *noting) Complete(ctx context.Context, p driver.CompleteParams) (driver.CompleteResult, error) {
	res, err := n.Store.Complete(ctx, p)
	if m := stepOf.FindStringSubmatch(p.Key.ID); err == nil && m != nil {
		err = appendLine(n.ledger, "recorded "+m[2]+" "+m[1])
	}
	return res, err
}

func TestPaymentsAreFinishedAlthoughProcessesDieAndClientsLeave(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it starts many processes")
	r := resumeSpec{Driver: "sqlite", Payments: testenv.Size(60, 600)}
	s := setup(t)
	r.DSN, r.Table = idemsql.SQLiteDSN(s.path), "idem_records"
	r.storm(t, s)
}

func TestPaymentsAreFinishedAlthoughProcessesDieAndClientsLeaveOnServers(t *testing.T) { //nolint:tparallel // see below
	t.Parallel()
	testenv.SkipUnlessAll(t, "killing processes that use a server; the test with SQLite always runs")
	for name, s := range servers { //nolint:paralleltest // each has 12 processes
		if !strings.Contains(name, "/") {
			t.Run(name, func(t *testing.T) {
				b := s.open(t)
				resumeSpec{Driver: s.driver, DSN: b.path, Table: b.table, Payments: 600}.storm(t, b)
			})
		}
	}
}

// storm kills and freezes processes until they have taken all payments. Then it waits until the
// payments are finished.
func (r resumeSpec) storm(t *testing.T, b *testStore) {
	t.Helper()
	r.Ledger = filepath.Join(t.TempDir(), "ledger")
	processes := make([]*exec.Cmd, resumers)
	start := func(i int) {
		r.Number = i
		processes[i] = resumingChild.Command(t, r)
		processes[i].Stderr = t.Output()
		testenv.Must(t, processes[i].Start())
	}
	kill := func(i int) {
		testenv.Must(t, processes[i].Process.Kill())
		_ = processes[i].Wait()
	}
	for i := range processes {
		start(i)
	}
	defer func() {
		for i := range processes {
			kill(i)
		}
	}()
	kills := 0
	for taken := 0; taken < resumers; {
		time.Sleep(20 * time.Millisecond)
		taken = 0
		for i := range processes {
			if strings.Contains(r.read(t), fmt.Sprintf("taken %d\n", i)) {
				taken++
			}
		}
		if i := rand.IntN(resumers); kills < 3*resumers {
			kills++
			if kills%4 == 0 { // long enough for its leases to expire
				thaw := testenv.Freeze(t, processes[i].Process)
				time.AfterFunc(2*time.Second, thaw)
				continue
			}
			kill(i)
			start(i)
		}
	}
	r.waitUntilFinished(t, b)
	r.check(t, b)
}

func (r resumeSpec) read(t *testing.T) string {
	t.Helper()
	ledger, err := os.ReadFile(r.Ledger)
	if !os.IsNotExist(err) {
		testenv.Must(t, err)
	}
	return string(ledger)
}

// waitUntilFinished waits until each payment that had an effect has an outcome.
func (r resumeSpec) waitUntilFinished(t *testing.T, b *testStore) {
	t.Helper()
	for began := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		var left int
		testenv.Must(t, b.db.Get(&left, "SELECT count(*) FROM "+cmp.Or(b.table, "idem_records")+" WHERE state <> 2 AND outcome IS NOT NULL"))
		if left == 0 {
			return
		}
		if time.Since(began) > 5*time.Minute {
			t.Fatal(left, "payments are not finished after five minutes")
		}
	}
}

// checkStepRuns fails the test if a recorded step was repeated. It returns how often each step of
// each payment ran.
func (r resumeSpec) checkStepRuns(t *testing.T) map[string]int {
	t.Helper()
	runs := map[string]int{}
	recorded := map[string]bool{}
	highestFence := map[string]int64{}
	for line := range strings.Lines(r.read(t)) {
		event, fenceText, _ := strings.Cut(strings.TrimSpace(line), fenceSeparator)
		what, step, _ := strings.Cut(event, " ")
		switch what {
		case "recorded":
			recorded[step] = true
		case "ran":
			fence, err := strconv.ParseInt(fenceText, 10, 64)
			testenv.Must(t, err)

			// A process that's frozen just after it enters a step writes its line when it wakes up.
			// By then, a later run may have recorded the step, and no lease can prevent that.
			overtaken := fence < highestFence[step]
			if recorded[step] && !overtaken {
				t.Errorf("%q was recorded, but ran again with fence %d", step, fence)
			}
			highestFence[step] = max(highestFence[step], fence)
			runs[step]++
		}
	}
	return runs
}

// check checks that each payment that was charged is finished, that no recorded step was repeated,
// and that a client that calls again gets a replay.
func (r resumeSpec) check(t *testing.T, b *testStore) {
	t.Helper()
	_, payOnce, err := r.wrap(b.Store, func(_ context.Context, o order) (string, error) {
		t.Errorf("%s runs again for a client that calls again", o.ID)
		return "", nil
	})
	testenv.Must(t, err)
	ran := r.checkStepRuns(t)
	again := 0
	for _, runs := range ran {
		again += runs - 1
	}
	paid := 0
	for i := range r.Payments {
		id := fmt.Sprint("pay-", i)
		if ran["charge "+id] == 0 {
			continue
		}
		paid++
		for _, step := range steps {
			if ran[step+" "+id] == 0 {
				t.Errorf("%s was charged, but its step %q did not run", id, step)
			}
		}
		if got, err := payOnce(t.Context(), order{id, 500}); got != "paid "+id || err != nil {
			t.Errorf("a client that calls again got %q, %v", got, err)
		}
	}
	t.Logf("%d payments were charged and finished; %d steps ran again because their process was killed or frozen", paid, again)
}
