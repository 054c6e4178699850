package mysql

import (
	"testing"

	"github.com/idem-go/idem/drivers/sql/internal/dialect/stmt"
)

func TestVitessIsNotMistakenForTheServerBehindIt(t *testing.T) {
	t.Parallel()
	const version = "10.11.6-MariaDB-Vitess"
	if got, err := MariaDB.Recognises(version); got || err != nil {
		t.Errorf("%s counts as MariaDB: %t, with the error %v; want neither", version, got, err)
	}
}

// A read that reached only one shard would report the other shards' records as absent.
func TestVitessBatchesNeitherReadsNorRenewals(t *testing.T) {
	t.Parallel()
	if got := Vitess.Batches(&Vitess, "records"); got.Reads != nil || got.Renewals != nil || got.Claims == nil {
		t.Errorf("got the batches %+v, want one for claims, and none for reads or renewals", got)
	}
}

// A step and its link may be on different shards.
func TestVitessStoresAStepAndItsLinkSeparately(t *testing.T) {
	t.Parallel()
	if Vitess.Batches(&Vitess, "records").Steps != nil || Vitess.Templates[stmt.CompleteStep] != "" {
		t.Error("got a statement that writes both, want none")
	}
}

func TestVitessHasNoBatchesForJobs(t *testing.T) {
	t.Parallel()
	if got := Vitess.Batches(&Vitess, "records"); got.Jobs != nil || got.Takeovers != nil || got.Postponements != nil || got.Rewrites != nil {
		t.Errorf("got the batches %+v, want none that stores, takes over, postpones, or retries jobs", got)
	}
}

func TestVitessOffersNoExactlyOnce(t *testing.T) {
	t.Parallel()
	if Vitess.WhyNoExactlyOnce == "" {
		t.Error("got no reason to refuse ExactlyOnce, although Vitess commits one shard at a time")
	}
}
