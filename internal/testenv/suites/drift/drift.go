// Package drift compares a driver with the rules of package record. Both get the same random calls
// for one key, one after the other, and must give the same answers. So a copy of a rule in a
// script, a statement or a model cannot drift unnoticed.
//
// Each duration in a call is either over before the next call, or lasts for hours. So the answers
// do not depend on the speed of the machine.
package drift

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/record"
)

// Store is a driver that has all the methods that a rule stands for.
type Store interface {
	driver.Driver
	driver.Inspector
	driver.Resolver
	driver.Resumer
}

const callsPerProgram = 14

// Check runs the given number of programs on an empty store. Their seeds count from 0.
func Check(t *testing.T, d driver.Driver, programs int) {
	t.Helper()
	store, ok := d.(Store)
	if !ok {
		t.Fatalf("%T lacks a method of drift.Store", d)
	}
	for seed := range programs {
		p := &program{
			t:      t,
			store:  store,
			random: rand.New(rand.NewPCG(uint64(seed), 0)),
			key:    driver.Key{Scope: "drift-" + strconv.Itoa(seed), ID: "key"},
			clock:  record.Clock{Now: record.Time(time.Hour), Unit: time.Nanosecond},
		}
		p.run()
	}
}

// program is a series of calls for one key.
type program struct {
	t      *testing.T
	store  Store
	random *rand.Rand
	key    driver.Key

	record record.Record // what the rules have made of the calls
	clock  record.Clock
	fence  int64 // of the record in the store

	tombstone time.Duration // of all calls, as in an operation
	tokens    []driver.Token
	mustWait  bool // the last call had a short duration

	log     []string
	differs bool
}

func (p *program) run() {
	p.tombstone = oneOf(p, 0, 0, short, long)
	for range callsPerProgram {
		oneOf(p, p.claim, p.claim, p.claim, p.complete, p.complete, p.release, p.renew, p.resolve, p.resolve, p.postpone)()
		p.wait()
		p.inspect()
		p.unfinished()
		if p.differs {
			p.t.Errorf("%s: the driver and the rules differ:\n%s", p.key.Scope, strings.Join(p.log, "\n"))
			return
		}
	}
}

// wait lets a short lease, retention and tombstone pass, by a clock that counts milliseconds.
func (p *program) wait() {
	const pause = 3*short + 2*time.Millisecond
	p.clock.Now += record.Time(pause)
	if p.mustWait {
		time.Sleep(pause)
	}
	p.mustWait = false
}

// compare notes whether the driver has answered as the rules have.
func (p *program) compare(method, got string, gotErr error, want string, wantErr error) {
	if p.differs || errors.Is(gotErr, wantErr) && (wantErr != nil || got == want) {
		return
	}
	p.differs = true
	p.log = append(p.log, fmt.Sprintf("%s:\n got %s, %v\nwant %s, %v", method, got, gotErr, want, wantErr))
}

// keep stores the record of a result, and returns its answer.
func keep[A any](p *program, res record.Result[A]) A {
	if res.Changed {
		p.record = res.Record
	}
	return res.Answer
}

func oneOf[T any](p *program, choices ...T) T { return choices[p.random.IntN(len(choices))] }
