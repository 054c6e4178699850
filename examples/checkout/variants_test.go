package main

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

// The guide's table says which files each job needs.
func TestEachJobCompilesWithoutTheOthers(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it compiles the example several times")
	for _, files := range [][]string{
		{},
		{"stripe.go"},
		{"receipts.go"},
		{"refunds.go"},
		{"webhooks.go"},
		{"stripe.go", "refunds.go", "stripe_refunds.go"},
		{"stripe.go", "webhooks.go", "stripe_webhooks.go"},
	} {
		// Unlike "go build", this doesn't link, so it needs no main function.
		output, err := exec.Command("go", slices.Concat([]string{"list", "-export", "shop.go"}, files)...).CombinedOutput()
		if err != nil {
			t.Errorf("shop.go with %q: %v\n%s", files, err, output)
		}
	}
}

type replacement struct{ file, old, new string }

func TestSimulationFindsEachMistake(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessAll(t, "it builds and runs the simulation once for each mistake")
	const (
		beforeRecording = "	// Without this, finish would only"
		writeToOrder    = `if order, _ := w.shop.load(ctx, request.OrderID); request.Purpose == "charge" && order.paymentKey() == request.Key && WHEN {
			_, err := w.shop.exec(ctx, "UPDATE orders SET status = ?, charge = ?, version = version + 1 WHERE id = ? AND version = ?",
				RESULT, order.ID, order.Version)
			return err
		}
		` + beforeRecording
	)
	write := func(when, result string) replacement {
		return replacement{"webhooks.go", beforeRecording, strings.NewReplacer("WHEN", when, "RESULT", result).Replace(writeToOrder)}
	}

	for name, c := range map[string]struct {
		changes []replacement
		want    string
	}{
		"webhook writes payment_failed to the order": {[]replacement{
			{"stripe_webhooks.go", "stripe.EventTypePaymentIntentCanceled:", "stripe.EventTypePaymentIntentPaymentFailed:"},
			{"stripe_webhooks.go", `e.Status == "canceled"`, `e.Status == "requires_payment_method"`},
			write("!e.Succeeded", `"declined", ""`),
		}, "was charged twice"},
		"webhook only calls finish": {
			[]replacement{{"webhooks.go", "if e.Succeeded {", "if false {"}}, "is pending a minute after its success webhook",
		},
		"refund number advances while a refund is pending": {
			[]replacement{{"refunds.go", "if refund.Status != \"pending\" {\n\t\t\tform.Number++", "if true {\n\t\t\tform.Number++"}}, "was refunded twice",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			// Three seeds make it very unlikely that the scheduler hides a mistake.
			output, err := exec.Command("go", "test", "-vet=off", "-overlay", writeOverlay(t, c.changes),
				"-run", "^TestRandomCustomersFaultsAndWebhooksKeepTheRules$/^seed_[012]$").CombinedOutput()
			if err == nil || !strings.Contains(string(output), c.want) {
				t.Errorf("got %v and this output, want a failure with %q:\n%s", err, c.want, output)
			}
			t.Logf("%d failures with %q", strings.Count(string(output), c.want), c.want)
		})
	}
}

// writeOverlay returns the path of a file for the go command's -overlay flag.
func writeOverlay(t *testing.T, changes []replacement) string {
	t.Helper()
	dir, paths := t.TempDir(), map[string]string{}
	for _, change := range changes {
		from := change.file
		if changed, ok := paths[change.file]; ok {
			from = changed
		}
		source, err := os.ReadFile(from)
		testenv.Must(t, err)
		if strings.Count(string(source), change.old) != 1 {
			t.Fatalf("%s doesn't contain %q exactly once", change.file, change.old)
		}
		paths[change.file] = filepath.Join(dir, change.file)
		testenv.Must(t, os.WriteFile(paths[change.file], []byte(strings.Replace(string(source), change.old, change.new, 1)), 0o600))
	}

	overlay, err := json.Marshal(map[string]any{"Replace": paths})
	testenv.Must(t, err)
	path := filepath.Join(dir, "overlay.json")
	testenv.Must(t, os.WriteFile(path, overlay, 0o600))
	return path
}
