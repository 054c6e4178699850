package programs

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib"
	_ "modernc.org/sqlite"

	"github.com/idem-go/idem/driver"
	idemmemory "github.com/idem-go/idem/drivers/memory"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
)

var (
	countFlag = flag.Int("programs", 0, "how many programs to run on each store; 0: a few hundred on a simulated clock")
	seedFlag  = flag.Uint64("seed", 0, "the seed of the first program; 0: random in `make test-all`, otherwise 1")
)

const (
	atOnce     = 32 // how many programs run at the same time
	repeats    = 5  // how often a shorter program runs, to find out whether it breaks a rule too
	shortening = time.Minute

	programTime = time.Minute // how long a program may take
)

// impatient returns the DSN with a lock wait timeout of one second, which limits how long a
// duplicate blocks in a caller's transaction. MySQL's default is 50 s.
func impatient(dsn string) string { return dsn + "&innodb_lock_wait_timeout=1" }

func TestMain(m *testing.M) {
	testenv.UseMemory()
	flag.Parse()
	_ = mysql.SetLogger(log.New(io.Discard, "", 0)) // it would log each connection that breaks
	if f := flag.Lookup("test.parallel"); f.Value.String() == f.DefValue {
		_ = f.Value.Set("6") // test all stores at the same time, because the programs mostly wait
	}
	m.Run()
}

func TestPrograms(t *testing.T) {
	t.Parallel()
	for name, open := range map[string]func(testing.TB) *store{
		"memory": openMemory, "redis": openRedis,
		"sqlite":   openSQL("sqlite", testenv.SQLite, idemsql.SQLiteDSN),
		"postgres": openSQL("pgx", testenv.Postgres, func(dsn string) string { return dsn }),
		"mysql":    openSQL("mysql", testenv.MySQL, impatient),
		"mariadb":  openSQL("mysql", testenv.MariaDB, impatient),

		"bbolt": openBolt, "etcd": openEtcd, "etcd-failover": openFailingEtcd,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			checkStore(t, name, open)
		})
	}
}

func TestProgramsOnASimulatedClock(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := openMemory(t)
		s.name = "memory"
		s.check(t)
	})
}

//nolint:paralleltest,tparallel // the programs on one deployment keep two cores busy
func TestProgramsOnMongo(t *testing.T) {
	t.Parallel()
	for _, name := range []testenv.Name{testenv.Mongo, testenv.MongoReplicas, testenv.MongoSharded} {
		t.Run(string(name), func(t *testing.T) { checkStore(t, string(name), openMongo(name)) })
	}
}

// checkStore opens a store when it has its turn, and runs the programs on it.
func checkStore(t *testing.T, name string, open func(testing.TB) *store) {
	t.Helper()
	awaitTurn(t)
	s := open(t)
	s.name = name
	s.check(t)
}

// turns limits how many stores run programs at the same time. With all of them, a small machine is
// stalled most of the time.
var turns = make(chan struct{}, 3)

// awaitTurn waits for a turn to run programs in real time, which lasts until the test ends. Such programs run again
// after a stall, so it skips the test unless `make test-all` or the -programs flag asks for them.
func awaitTurn(t *testing.T) {
	t.Helper()
	if *countFlag == 0 {
		testenv.SkipUnlessAll(t, "programs in real time run again after a stall")
	}
	turns <- struct{}{}
	t.Cleanup(func() { <-turns })
}

// check runs a fixed number of random programs (flag -programs). It stops early if one breaks a
// rule.
func (s *store) check(t *testing.T) {
	t.Helper()
	count, seed := *countFlag, *seedFlag
	if count == 0 {
		count = testenv.Size(200, 2_000)
	}
	if seed == 0 {
		seed = 1
		if testenv.All() {
			seed = rand.Uint64()
		}
	}
	var next atomic.Int64
	var broken atomic.Uint64
	var workers, left sync.WaitGroup
	defer left.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	left.Go(func() { s.watch(ctx) })
	for range atOnce {
		workers.Go(func() {
			for broken.Load() == 0 {
				n := next.Add(1)
				if n > int64(count) {
					return
				}
				seed := seed + uint64(n) - 1
				p := s.newProgram(seed)
				if violation := s.run(t, p, seed, &left); violation != "" && broken.CompareAndSwap(0, seed) {
					t.Errorf("%s\nseed %d:\n%s", violation, seed, p)
				}
			}
		})
	}
	workers.Wait()
	if repeated := s.repeatedPrograms.Load(); repeated > int64(count/5) {
		t.Errorf("%d of %d programs had to run again, want at most a fifth: the machine is too busy, or their violations are real", repeated, count)
	}
	if seed := broken.Load(); seed != 0 {
		if p, violation := s.shorten(t, s.newProgram(seed), seed, &left); violation != "" {
			t.Errorf("shorter: %s\n%s", violation, p)
		}
	}
}

const safetyPrefix = "no stall excuses this: "

// safetyViolationf describes a violation of a rule that holds even if leases expire and requests
// time out.
func safetyViolationf(format string, args ...any) string {
	return safetyPrefix + fmt.Sprintf(format, args...)
}

func isSafetyViolation(violation string) bool { return strings.HasPrefix(violation, safetyPrefix) }

// gravest returns the first violation that no stall excuses, or else the first that is not empty.
func gravest(violations ...string) string {
	if i := slices.IndexFunc(violations, isSafetyViolation); i >= 0 {
		return violations[i]
	}
	return cmp.Or(violations...)
}

var programs atomic.Int64

// run runs a program. If the program breaks a rule while the machine or the store is stalled, the
// program is run again, and the violation counts only if no run passes. It is also run again, once,
// if it runs out of time: MongoDB can keep the transaction of a broken connection for longer than a
// program may take. Each such violation is logged, and counted by check and by tools/summary. A
// [safetyViolationf] always counts.
func (s *store) run(t *testing.T, p program, seed uint64, left *sync.WaitGroup) (violation string) {
	t.Helper()
	for try := range repeats {
		began := time.Now()
		// A machine that was too slow for one lease usually stays that way. All of a program's
		// waits grow with its lease.
		violation = s.runOnce(t, p, seed, time.Duration(try+1)*lease, left)
		outOfTime := try == 0 && time.Since(began) >= programTime
		if violation == "" || isSafetyViolation(violation) || !outOfTime && !s.stalledSince(began) {
			return violation
		}
		if try == 0 {
			s.repeatedPrograms.Add(1)
		}
		t.Logf("inconclusive because of a stall: seed %d runs again after: %s", seed, violation)
	}
	return fmt.Sprintf("%s\n(in all %d runs, but the machine or the store was stalled in each)", violation, repeats)
}

// runOnce runs a program, with new names for its keys.
func (s *store) runOnce(t *testing.T, p program, seed uint64, lease time.Duration, left *sync.WaitGroup) (violation string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), programTime)
	defer cancel()
	id := fmt.Sprintf("p%d-%x", programs.Add(1), rand.Uint32())
	violation, err := p.play(ctx, s, seed, id, lease, left)
	if err != nil {
		return strings.TrimSpace(violation + "\nthe program cannot run: " + err.Error())
	}
	return violation
}

// shorten returns the shortest program that it finds within a minute and that still breaks a rule.
// violation is empty if the violation cannot be reproduced, even with p itself.
func (s *store) shorten(t *testing.T, p program, seed uint64, left *sync.WaitGroup) (shortest program, violation string) {
	t.Helper()
	breaks := func(p program) string {
		found := make(chan string, repeats)
		for range repeats {
			go func() { found <- s.run(t, p, seed, left) }()
		}
		violation := ""
		for range repeats {
			if v := <-found; v != "" {
				violation = v
			}
		}
		return violation
	}
	violation, until := breaks(p), time.Now().Add(shortening)
	for shorter := violation != ""; shorter; {
		shorter = false
		for _, q := range p.shorter() {
			if time.Now().After(until) {
				break
			}
			if v := breaks(q); v != "" {
				p, violation, shorter = q, v, true
				break
			}
		}
	}
	return p, violation
}

func openMemory(t testing.TB) *store {
	t.Helper()
	d, err := idemmemory.New(idemmemory.WithMaxRecords(1 << 20))
	testenv.Must(t, err)
	return &store{drivers: [2]driver.Driver{d, d}}
}

func openRedis(t testing.TB) *store {
	t.Helper()
	d := allstores.Open(t, testenv.Redis)
	return &store{drivers: [2]driver.Driver{d, d}}
}
