package tests_test

import (
	"context"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/bubblestore"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// newTenant returns a registry with the process's operation, and with its own store for emails.
func (p *process) newTenant() *idem.Registry {
	p.t.Helper()
	registry, err := idem.NewRegistry(nil, p.op, stores.Operation(p.t, "emails", stores.Memory(p.t), idem.AtLeastOnce))
	testenv.Must(p.t, err)
	return registry
}

// sendByAlias returns a job that finds the operation for its email in a registry.
func (p *process) sendByAlias(emails *provider) (enqueue func(context.Context, string) error) {
	p.t.Helper()
	enqueue, err := idem.Later(p.op, "welcome", byID, func(ctx context.Context, id string) error {
		return idem.Do(ctx, id, func(context.Context) error { return emails.charge(id) }, idem.Alias("emails"))
	})
	testenv.Must(p.t, err)
	return enqueue
}

func TestBackgroundRunsFindTheirAliases(t *testing.T) {
	t.Parallel()
	bubblestore.Each(t, func(t *testing.T, store *bubblestore.Store) {
		t.Helper()
		p, emails := start(t, store), newProvider()
		enqueue, registry := p.sendByAlias(emails), p.newTenant()

		testenv.Must(t, enqueue(idem.ContextWithRegistry(t.Context(), registry), "ann"))
		time.Sleep(time.Second)
		emails.wantRequests(t, "ann", 1)

		emails.set(accept)
		runInBackground(t, registry.Resume)
		time.Sleep(lease)
		emails.wantPaid(t, "ann")
	})
}

func TestResumedRunNeverReceivesAnotherTenantsRegistry(t *testing.T) {
	t.Parallel()
	bubblestore.Each(t, func(t *testing.T, store *bubblestore.Store) {
		t.Helper()
		p, emails := start(t, store), newProvider()
		enqueue := p.sendByAlias(emails)
		runInBackground(t, p.newTenant().Resume)
		time.Sleep(time.Second)

		testenv.Must(t, enqueue(idem.ContextWithRegistry(t.Context(), p.newTenant()), "bob"))
		time.Sleep(lease)
		emails.wantRequests(t, "bob", 1)
		p.log.WantLines(t, 1, "repeated failure", "registry")
	})
}
