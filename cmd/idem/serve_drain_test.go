package main

import (
	"strings"
	"syscall"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

func TestDrainSaysHowToFindTheRequestsThatItHasCutOff(t *testing.T) {
	t.Parallel()
	service := upstream(t)
	p := start(t, "--upstream", service, "--guarantee", "at-most-once", "--drain", "1ms", "--lease", "1h")
	answered := make(chan error, 1)
	go func() {
		_, err := p.try(t.Context(), "/slow", "pay-42", "500")
		answered <- err
	}()
	awaitArrival(t, service, "/slow")
	testenv.Must(t, p.cmd.Process.Signal(syscall.SIGTERM))
	if exit, answer := <-p.over, <-answered; exit == nil || answer == nil {
		t.Fatalf("the gateway ended with %v, and the request with %v; want two errors", exit, answer)
	}

	for _, status := range []string{"running", "unknown"} {
		if want := "idem list --status " + status; !strings.Contains(p.log.String(), want) {
			t.Errorf("got the log\n%s\nwant %q", &p.log, want)
		}
		page := parse[listed](t, command(t, "list", "--status", status, "--json", "--store", p.store()))
		if len(page.Records) != 1 || page.Records[0].Key != "pay-42" {
			t.Errorf("got %+v with the status %s, want pay-42", page.Records, status)
		}
		p.endLeases()
	}
}
