package outages_test

import (
	"testing"

	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/suites/latecall"
)

func TestFaultInAnyRequestOfALateCallAllowsNoRun(t *testing.T) {
	t.Parallel()
	for i, c := range clients {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			p, host := c.prepare(t, siteOptions{})
			proxy, err := faults.NewProxy(host)
			testenv.Must(t, err)
			t.Cleanup(func() { _ = proxy.Close() })
			p.relay = newRelay(t, proxy.Addr())
			c.open(t, p)

			for row, situation := range testenv.Sample(latecall.Situations, i) {
				for _, fault := range testenv.Sample(latecall.WireFaults, row) {
					t.Run(situation.Name+"/"+fault.Name, func(t *testing.T) { situation.Check(t, p.store, fault.On(proxy)) })
				}
			}
		})
	}
}

func TestLateRequestFreesNoRunningKey(t *testing.T) {
	t.Parallel()
	for i, c := range clients {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			p, host := c.prepare(t, siteOptions{})
			network := latecall.NewNetwork(t, host)
			p.relay = newRelay(t, network.Addr)
			c.open(t, p)

			for _, claimant := range testenv.Sample(latecall.Claimants, i) {
				t.Run(claimant.Name, func(t *testing.T) { claimant.CheckLateRequests(t, p.store, network, latecall.BrokenConnection) })
			}
		})
	}
}
