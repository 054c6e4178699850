package main

// These tests check the example itself, so leave them out of your copy.

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem/internal/testenv"
)

const (
	simulatedOrders = 40

	// Each order's amounts have their own range of this size, which is how a charge is traced to
	// its order.
	centsPerOrder = 1000
)

var (
	pauses  = []time.Duration{0, time.Second, time.Minute, 11 * time.Minute, 22 * time.Hour, 25 * time.Hour, 3 * day}
	outages = []time.Duration{time.Minute, time.Hour, 22 * time.Hour, 25 * time.Hour, 3 * day}
)

// The seed decides what happens, but the scheduler decides who wins a race, so a failure may take a
// few runs to repeat.
func TestRandomFaultsNeverChargeTwiceOrLoseAChargedOrder(t *testing.T) {
	t.Parallel()
	for seed := range uint64(testenv.Size(2, 10)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := &simulation{world: newWorld(t), random: rand.New(rand.NewPCG(seed, 0))}
				s.run()
				s.check()
			})
		})
	}
}

type simulation struct {
	*world
	random *rand.Rand
	orders []Order // each in its latest version
	clicks sync.WaitGroup

	mu        sync.Mutex
	responses []savedOrder // what customers were told
}

func pick[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

// run sends each new order into a fault, while earlier customers return. Every seed has each fault,
// and both a provider and a service that are down for 35 days.
func (s *simulation) run() {
	faults := []func(Order){
		s.closeTab, s.loseOneReply, s.crashDuring, s.decline, s.failSaves,
		func(order Order) { s.breakProvider(order, pick(s.random, outages...)) },
		func(order Order) { s.stopService(order, pick(s.random, outages...)) },
	}
	var plan []func(Order)
	for i := range simulatedOrders - 2 {
		plan = append(plan, faults[i%len(faults)])
	}
	plan = append(plan,
		func(order Order) { s.breakProvider(order, 35*day) },
		func(order Order) { s.stopService(order, 35*day) })
	s.random.Shuffle(len(plan), func(i, j int) { plan[i], plan[j] = plan[j], plan[i] })

	for i, sendWithFault := range plan {
		order := Order{ID: fmt.Sprintf("order-%03d", i), Customer: fmt.Sprint("guest-", i), Cents: (i + 1) * centsPerOrder}
		s.orders = append(s.orders, order)
		sendWithFault(order)
		for range s.random.IntN(3) {
			time.Sleep(pick(s.random, pauses...))
			s.comeBack(pick(s.random, i, i, s.random.IntN(i+1)))
		}
		s.clicks.Wait()
	}
}

// send clicks in the background, and closes the tab after patience.
func (s *simulation) send(order Order, patience time.Duration) {
	replica := s.replica
	s.clicks.Go(func() {
		ctx, cancel := context.WithTimeout(s.t.Context(), patience)
		defer cancel()
		result := replica.click(ctx, order)

		s.mu.Lock()
		defer s.mu.Unlock()
		s.responses = append(s.responses, savedOrder{order, result})
	})
}

// comeBack sends an order again, possibly after the customer edited it or signed in.
func (s *simulation) comeBack(i int) {
	switch s.random.IntN(3) {
	case 0:
		s.orders[i].Cents++
	case 1:
		s.orders[i].Customer = fmt.Sprint("customer-", i)
	}
	s.send(s.orders[i], time.Minute)
}

func (s *simulation) closeTab(order Order) {
	s.bank.set(func(b *bank) { b.delay = pick(s.random, 5*time.Second, 2*timeout) })
	s.send(order, time.Second)
	time.Sleep(2 * time.Second)
	s.bank.set(func(b *bank) { b.delay = 0 })
}

func (s *simulation) loseOneReply(order Order) {
	s.bank.set(func(b *bank) { b.losesReplies = 1 })
	s.send(order, time.Minute)
	time.Sleep(time.Second / 2)
}

func (s *simulation) decline(order Order) {
	s.bank.set(func(b *bank) { b.declines = true })
	s.loseOneReply(order)
	s.bank.set(func(b *bank) { b.declines = false })
}

func (s *simulation) failSaves(order Order) {
	s.savesFail.Store(true)
	s.send(order, time.Minute)
	time.Sleep(pick(s.random, outages...))
	s.savesFail.Store(false)
}

func (s *simulation) crashDuring(order Order) { s.stopService(order, 0) }

// stopService crashes while the provider's reply is on its way, or between that and the save.
func (s *simulation) stopService(order Order, outage time.Duration) {
	s.bank.set(func(b *bank) { b.delay = 2 * time.Second })
	s.savesFail.Store(true)
	s.send(order, time.Minute)
	time.Sleep(pick(s.random, time.Second, 3*time.Second))
	s.replica.crash()
	s.savesFail.Store(false)
	s.bank.set(func(b *bank) { b.delay = 0 })

	time.Sleep(outage)
	s.replica = s.start()
}

// breakProvider loses the order's reply, and keeps the provider down until the outage is over.
func (s *simulation) breakProvider(order Order, outage time.Duration) {
	s.loseOneReply(order)
	s.bank.set(func(b *bank) { b.downUntil = time.Now().Add(outage) })
	time.Sleep(outage / 2)
	s.comeBack(s.random.IntN(len(s.orders)))
	time.Sleep(outage / 2)
}

func (s *simulation) check() {
	time.Sleep(2 * day)
	problems := strings.Join(s.problemsDuring(2*jobInterval), "")
	charges := map[string][]int{}
	for _, cents := range s.bank.charged() {
		id := s.orders[cents/centsPerOrder-1].ID
		charges[id] = append(charges[id], cents)
	}

	ends := map[status]int{}
	for _, order := range s.orders {
		saved := s.saved(order.ID)
		ends[saved.result]++
		if len(charges[order.ID]) > 1 {
			s.t.Errorf("%s was charged %v, want one charge at most", order.ID, charges[order.ID])
		}
		if saved.result == pending && !strings.Contains(problems, order.ID) {
			s.t.Errorf("%s is pending with the charges %v, and nothing reports it", order.ID, charges[order.ID])
		}
		s.checkResult("saved as", saved, charges[order.ID])
	}
	for _, response := range s.responses {
		if response.result == changed {
			ends[changed]++
		}
		s.checkResult("shown as", response, charges[response.ID])
	}
	for _, result := range []status{paid, declined, pending, changed} {
		if ends[result] == 0 {
			s.t.Errorf("no order was %s, so the simulation missed that case", result)
		}
	}
}

func (s *simulation) checkResult(where string, order savedOrder, charges []int) {
	wronglyPaid := order.result == paid && !slices.Equal(charges, []int{order.Cents})
	wronglyDeclined := order.result == declined && len(charges) > 0
	if wronglyPaid || wronglyDeclined {
		s.t.Errorf("%+v was %s %s, but charged %v", order.Order, where, order.result, charges)
	}
}
