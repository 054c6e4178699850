package idemtest

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemhttp"
)

var renamedHeader = idemhttp.WithHeaderNames("Request-Key", idemhttp.DefaultReplayed)

// copyingKeyTo is a route that copies the request's key to another header. Its handler also works
// without a key.
func copyingKeyTo(header string, opts ...idemhttp.Option) version {
	return func(p *Process) Call {
		defaults := []idemhttp.Option{idemhttp.WithoutPrincipal(), idemhttp.WithLogger(slog.New(slog.DiscardHandler))}
		protect, err := idemhttp.New(quietOperation(p, "payments", idem.AtLeastOnce), append(defaults, opts...)...)
		p.Must(err)
		charge := chargingWithOwnKey(p)
		pay := protect(idemhttp.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) error { return testenv.ErrorOf(charge(r.Context())) }))

		request := httptest.NewRequest(http.MethodPost, "/pay", http.NoBody)
		request.Header.Set("Idempotency-Key", "k-1")
		return HTTP(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			r.Header.Set(header, r.Header.Get("Idempotency-Key"))
			pay.ServeHTTP(w, r)
		}), request)
	}
}

func TestRenamedHeaderIsSuspectedOnlyIfASavedRequestLacksItsKey(t *testing.T) {
	t.Parallel()
	saved := t.TempDir()
	wantReport(t, saveVersion(t, saved, serving("/pay", "ann")))

	for name, test := range map[string]struct {
		dir   string
		build version
		want  bool
	}{
		"required key":  {saved, serving("/pay", "ann", renamedHeader), true},
		"optional key":  {saved, copyingKeyTo("Unused", renamedHeader, idemhttp.WithOptionalKey()), true},
		"nothing saved": {t.TempDir(), serving("/pay", "ann", renamedHeader), false},
		"large body":    {saved, serving("/pay", "ann", idemhttp.WithMaxBody(1)), false},
	} {
		c, err := newConfig(test.build, []Option{WithEarlierVersions(test.dir)})
		testenv.Must(t, err)
		if report := c.runBaseline(t).failureReport(); report == "" || strings.Contains(report, "copy the old header") != test.want {
			t.Errorf("%s: got this report, want a failure (about the header: %t):\n%s", name, test.want, report)
		}
	}
}

func TestCopyingARenamedHeaderFinishesEarlierRequests(t *testing.T) {
	t.Parallel()
	refactor{old: copyingKeyTo("Unused"), safe: copyingKeyTo("Request-Key", renamedHeader)}.check(t)
}

func TestUnreadableResultIsNotBlamedOnAnAcceptedFingerprint(t *testing.T) {
	t.Parallel()
	former := idem.WithFormerFingerprint(func() idem.ExecuteOption { return idem.WithFingerprint(1) })
	refactor{
		old:      executing(stepReturning(bill{500, 1}), idem.WithFingerprint(1)),
		broken:   executing(stepReturning(invoice{500, 1}), idem.WithFingerprint(2), former),
		findings: []string{"was: fingerprint", "WithTypeName.\nSee " + guideOnTypeNames},
	}.check(t)
}

func TestTypeNameThatOneOperationLacksIsNotCalledAFalseAlarm(t *testing.T) {
	t.Parallel()
	oldName := idem.WithTypeName[invoice](reflect.TypeFor[bill]().PkgPath() + ".bill")
	refactor{
		old:      executing(bookingInStep(bill{500, 1})),
		broken:   executing(bookingInStep(invoice{500, 1}, oldName)),
		findings: []string{"pass it to every operation that stores the type"},
	}.check(t)
}

// bookingInStep returns result from a StepOn whose own operation has the given options.
func bookingInStep[T any](result T, opts ...idem.OperationOption) body {
	return func(p *Process) func(context.Context) (string, error) {
		ledger := quietOperation(p, "ledger", idem.ExactlyOnce, opts...)
		return func(ctx context.Context) (string, error) {
			_, err := idem.StepOn(ctx, ledger, "book", func(context.Context) (T, error) { return result, nil })
			return "booked", err
		}
	}
}
