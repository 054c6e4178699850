package idemtest

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemhttp"
)

// refactor is a change to a deployed version, in a form that breaks its requests, a form that
// doesn't, or both.
type refactor struct {
	old, broken, safe version
	findings          []string // parts of the report about broken
	opts              []Option
}

func refactors() map[string]refactor {
	says := func(parts ...string) []string { return parts }
	saga := inOrder(inStep("charge", charging), inTxStep("book", effectFor("book", "book", Transactional())), inStep("ship", shipping))
	mail := effectFor("mail", "mail", After())
	optionalMail := effectFor("mail", "mail", Optional())
	ann := idem.WithScope("ann")
	nested := inCall("charges", charging, idem.WithOuterScope())
	keptForAWeek := []idem.OperationOption{idem.WithRetention(7 * 24 * time.Hour)}
	asWebhook := idemhttp.WithWebhook(idemhttp.KeyFromJSON("cents"))
	wasTheWholeBill := idem.WithFormerInputFingerprint(func(b bill) idem.ExecuteOption { return idem.WithFingerprint(b) })
	own := ownCodec{codec.JSON()}
	asJSON := idem.WithCodec(codec.JSON())
	long := strings.Repeat("k", 250)

	return map[string]refactor{
		"operation": {
			old:      shop{}.build,
			broken:   shop{alias: "billing"}.build,
			safe:     shop{alias: "billing", option: idem.WithKeySpace("payments")}.build,
			findings: says("charge happened 2 times", "was: operation payments", "now: operation billing", "WithKeySpace"),
		},
		"function": {
			old:      shop{}.build,
			broken:   shop{name: "buy"}.build,
			safe:     shop{name: "buy", option: wasKey("order-7", "pay")}.build,
			findings: says("was: key order-7, scope pay", "now: key order-7, scope buy", "WithFormerKey"),
		},
		"function without effects": {
			old:      running(withoutEffect),
			broken:   shop{name: "buy", body: withoutEffect}.build,
			findings: says("runs again under another key"),
		},
		"wrong former key": {
			old:      shop{}.build,
			broken:   shop{key: "7", option: wasKey("order7", "pay")}.build,
			safe:     shop{key: "7", option: wasKey("order-7", "pay")}.build,
			findings: says("charge happened 2 times"),
		},
		"key lowercased": {
			old:      shop{key: "Order-7"}.build,
			broken:   shop{key: "order-7"}.build,
			findings: says("charge happened 2 times", "can't derive the old key", "cutoff"),
		},
		"former key retired": {
			old:  shop{name: "buy", option: wasKey("order-7", "pay")}.build,
			safe: shop{name: "buy"}.build,
		},
		"AtMostOnce": {
			old:      shop{guarantee: idem.AtMostOnce}.build,
			broken:   shop{guarantee: idem.AtMostOnce, name: "buy"}.build,
			safe:     shop{guarantee: idem.AtMostOnce, name: "buy", option: wasKey("order-7", "pay")}.build,
			findings: says("charge happened 2 times"),
		},
		"declines become final": {
			old:  wallet{policy: idem.PolicyRelease, isEmpty: true}.build,
			safe: wallet{policy: idem.PolicyCache, isEmpty: true}.build,
			opts: []Option{WantFailure()},
		},
		"stored decline": {
			old:  wallet{policy: idem.PolicyCache, isEmpty: true}.build,
			safe: wallet{policy: idem.PolicyRelease, isEmpty: true}.build,
			opts: []Option{WantFailure()},
		},
		"payment that may be declined": {
			old:  wallet{policy: idem.PolicyCache}.build,
			safe: wallet{policy: idem.PolicyCache}.build,
		},
		"rerun window shortened": {
			old:  chargingWithin(23 * time.Hour),
			safe: chargingWithin(time.Hour),
		},
		"reconciler's key": {
			old:      reconciling("a"),
			broken:   reconciling("b"),
			findings: says("charge happened 2 times"),
		},
		"presentation": {
			old:  presenting("%s"),
			safe: presenting("paid with %s"),
		},
		"scope added": {
			old:      requesting(500),
			broken:   requesting(500, idem.WithScope("ann")),
			safe:     requesting(500, idem.WithScope("ann"), wasKey("order-7")),
			findings: says("scope ann", "WithFormerKey"),
		},
		"scope added without an old fingerprint": {
			old:      presenting("%s"),
			broken:   requesting(500, idem.WithScope("ann"), wasKey("order-7")),
			findings: says("the retry receives", "unknown"),
		},
		"prerequisite added": {
			old:  running(inStep("a", charging), shipping),
			safe: running(inStep("a", inOrder(effectFor("screen", "screen"), charging)), effectFor("ship", "ship", After("screen"), Optional())),
		},
		"guarantee": {
			old:  shop{guarantee: idem.AtMostOnce}.build,
			safe: shop{}.build,
		},
		"route": {
			old:      serving("/pay", "ann"),
			broken:   serving("/v2/pay", "ann"),
			safe:     serving("/v2/pay", "ann", idemhttp.WithEqualPaths("/pay", "/v2/pay")),
			findings: says("POST /pay", "POST /v2/pay", "WithEqualPaths"),
		},
		"principal": {
			old:      serving("/pay", "ann"),
			broken:   serving("/pay", "user:ann"),
			safe:     servingWith([]idem.OperationOption{wasKey("k-1", "POST /pay", "ann")}, "/pay", "user:ann"),
			findings: says("user:ann"),
		},
		"tenant in the key": {
			old:      requesting(500),
			broken:   requestingWithKey(idem.JoinKey("ann", "order-7"), 500),
			safe:     requestingWithKey(idem.JoinKey("ann", "order-7"), 500, wasKey("order-7")),
			findings: says("charge happened 2 times", "WithFormerKey"),
		},
		"HTTP fingerprint": {
			old:      serving("/pay", "ann"),
			safe:     serving("/pay", "ann", idemhttp.WithoutFingerprint()),
			findings: says("receives 422", "keep the middleware's fingerprint"),
			broken:   serving("/pay", "ann", idemhttp.WithFingerprint(func(*http.Request, []byte) ([]byte, error) { return []byte("500"), nil })),
		},
		"consumer": {
			old:      consuming("pay"),
			broken:   consuming("buy"),
			safe:     consuming("buy", wasKey("order-7", "pay")),
			findings: says("charge happened 2 times"),
		},
		"request field": {
			old:      requesting(struct{ Cents int }{500}),
			broken:   requesting(bill{Cents: 500}),
			findings: says("was: fingerprint", "omitzero"),
			safe: requesting(struct {
				Cents int
				Fee   int `json:"fee,omitzero"`
			}{Cents: 500}),
		},
		"former fingerprint": {
			old:  requesting(500),
			safe: requesting(bill{500, 1}, idem.WithFormerFingerprint(func() idem.ExecuteOption { return idem.WithFingerprint(500) })),
		},
		"result type": {
			old:      returning(bill{500, 1}),
			broken:   returning(invoice{500, 1}),
			findings: says("idemtest.bill", "idemtest.invoice", "WithTypeName"),
			safe:     returning(invoice{500, 1}, idem.WithTypeName[invoice](billName)),
		},
		"result field renamed": {
			old:      edited(bill{500, 1}),
			broken:   edited(struct{ Total, Fee int }{500, 1}),
			findings: says("was: field receipt.Cents", "msgpack"),
			safe: edited(struct {
				Total int `msgpack:"Cents"`
				Fee   int
			}{500, 1}),
		},
		"result field renamed in JSON": {
			old:      edited(bill{500, 1}, asJSON),
			broken:   edited(struct{ Total, Fee int }{500, 1}, asJSON),
			findings: says("was: field receipt.Cents"),
		},
		"result field removed beside an omitted one": {
			old: edited(struct {
				Fee  int
				Note string `msgpack:",omitempty"`
			}{Fee: 1}),
			broken: edited(struct {
				Note string `msgpack:",omitempty"`
			}{}),
			findings: says("Keep the old field"),
		},
		"result field garbled": {
			old:      edited(struct{ ID [2]byte }{[2]byte{1, 2}}),
			broken:   edited(struct{ ID string }{"0102"}),
			findings: says("the retry receives"),
		},
		"result field added": {
			old:  edited(struct{ Cents int }{500}),
			safe: edited(bill{500, 500}),
		},
		"result field removed": {
			old:  edited(bill{500, 1}),
			safe: edited(struct{ Cents int }{500}),
		},
		"result value": {
			old:  edited(bill{500, 1}),
			safe: edited(bill{500, 2}),
		},
		"purpose": {
			old:      running(charging),
			broken:   running(effectFor("charge", "pay")),
			findings: says("crash after charge", "was: provider key", "cutoff"),
		},
		"provider replaced": {
			old:      running(charging),
			broken:   running(effectFor("debit", "charge")),
			findings: says("seems to replace"),
		},
		"moved into a step": {
			old:      running(charging),
			broken:   running(inStep("pay", charging)),
			findings: says("now: step pay", "cutoff"),
		},
		"step renamed": {
			old:      running(inStep("a", charging)),
			broken:   running(inStep("b", charging)),
			findings: says("was: step a", "now: step b"),
		},
		"step with its own key renamed": {
			old:  running(inStep("a", chargingWithOwnKey)),
			safe: running(inStep("b", chargingWithOwnKey)),
		},
		"step names swapped": {
			old:      running(inStep("a", charging), inStep("b", shipping)),
			broken:   running(inStep("b", charging), inStep("a", shipping)),
			safe:     running(inStep("b", shipping), inStep("a", charging)),
			findings: says("charge happened 2 times"),
		},
		"step added": {
			old:  running(saga),
			safe: running(inTxStep("hold", effectFor("hold", "hold", Transactional())), saga),
		},
		"step removed": {
			old:  running(saga),
			safe: running(inStep("charge", charging)),
		},
		"effect added": {
			old:  running(inStep("a", charging)),
			safe: running(inStep("a", inOrder(charging, shipping))),
		},
		"StepOn renamed": {
			old:      running(inTxStep("a", withoutEffect)),
			broken:   running(inTxStep("b", withoutEffect)),
			findings: says("runs again", "was: step a"),
		},
		"StepOn in a transaction": {
			old:  committing(inTxStep("a", withoutEffect)),
			safe: committing(inTxStep("b", withoutEffect)),
		},
		"long key": {
			old: shop{key: long, body: saga}.build,
		},
		"encryption key": {
			old:      encrypting(saga, "a"),
			broken:   encrypting(saga, "b"),
			safe:     encryptingWithBoth(saga, "b", "a"),
			findings: says("encryption keys"),
		},
		"saga renamed": {
			old:      shop{body: saga, resumable: true}.build,
			broken:   shop{body: saga, option: wasKey("order-7", "pay"), name: "buy"}.build,
			safe:     shop{body: saga, resumable: true, option: wasKey("order-7", "pay"), name: "buy"}.build,
			findings: says("Resume does not finish key order-7"),
		},
		"error name": {
			old:      refunding("sold out"),
			broken:   refunding("gone"),
			findings: says("was: error sold out"),
			opts:     []Option{WantFailure()},
		},
		"job renamed": {
			old:      committing(inJob("a", 1, mail)),
			broken:   committing(inJob("b", 1, mail)),
			safe:     committing(inJob("b", 1, mail, idem.WithFormerName("a"))),
			findings: says("was: job a", "now: job b", "job's old name"),
		},
		"job without effects": {
			old:      committing(inJob("a", 1, withoutEffect)),
			broken:   committing(inJob("b", 1, withoutEffect)),
			findings: says("Resume does not finish job a"),
		},
		"job enqueued again": {
			old:      running(inJob("a", 1, optionalMail)),
			findings: says("mail happened 2 times"),
			broken:   running(inJob("b", 1, optionalMail, idem.WithFormerName("a"))),
		},
		"job input": {
			old:      committing(inJob("a", bill{}, mail)),
			broken:   committing(inJob("a", invoice{}, mail)),
			findings: says("cannot resume", "WithTypeName"),
		},
		"job key": {
			old:      running(inJob("a", 1, optionalMail)),
			broken:   running(inJobWithKey("a", "7", 1, optionalMail)),
			findings: says("mail happened 2 times", "cutoff"),
		},
		"job input field removed": {
			old:      committing(inJob("a", bill{500, 1}, mail)),
			broken:   committing(inJob("a", billWithoutFee{500}, mail)),
			findings: says("was: field bill.Fee", "Keep the old field"),
		},
		"resumable input field removed": {
			old:      resuming(bill{500, 1}),
			broken:   resuming(billWithoutFee{500}),
			findings: says("was: field input.Fee", "Keep the old field"),
		},
		"equal paths with the newest first": {
			old:      serving("/pay", "ann"),
			broken:   serving("/v2/pay", "ann", idemhttp.WithEqualPaths("/v2/pay", "/pay")),
			findings: says("charge happened 2 times"),
		},
		"webhook path": {
			old:      servingWith(keptForAWeek, "/hooks", "bank", asWebhook),
			broken:   servingWith(keptForAWeek, "/events", "bank", asWebhook),
			findings: says("charge happened 2 times"),
		},
		"webhook principal": {
			old:      servingWith(keptForAWeek, "/hooks", "bank", asWebhook),
			broken:   servingWith(keptForAWeek, "/hooks", "provider", asWebhook),
			findings: says("charge happened 2 times"),
		},
		"refund added": {
			old:  neverRefunding,
			safe: refunding("sold out", MayRemain()),
			opts: []Option{WantFailure()},
		},
		"provider key added": {
			old:  running(mailingWithoutAKey),
			safe: running(effectFor("mail", "mail", MayRepeat())),
		},
		"Execute becomes Wrap": {
			old:      executing(charging),
			broken:   shop{}.build,
			safe:     shop{option: wasKey("order-7")}.build,
			findings: says("WithFormerKey"),
		},
		"Wrap becomes Execute around a nested call": {
			old:      wrappingBill(nested, ann),
			broken:   executing(nested, idem.WithScope("pay"), ann),
			safe:     executing(inCall("charges", charging, ann), idem.WithScope("pay"), ann),
			findings: says("charge happened 2 times"),
		},
		"input fingerprint": {
			old:      wrappingBill(charging, idem.WithInputFingerprint()),
			broken:   wrappingBill(charging, idem.WithInputFingerprint("Cents")),
			safe:     wrappingBill(charging, idem.WithInputFingerprint("Cents"), wasTheWholeBill),
			findings: says("#change-a-fingerprint"),
		},
		"result field replaced": {
			old:      edited(bill{500, 1}),
			broken:   edited(struct{ Cents, Tax int }{500, 2}),
			safe:     edited(struct{ Cents, Fee, Tax int }{500, 0, 2}),
			findings: says("Keep the old field"),
		},
		"result field narrowed": {
			old:      edited(bill{500, 1}),
			broken:   edited(struct{ Cents, Fee int8 }{5, 1}),
			findings: says("Keep the types"),
		},
		"result kind": {
			old:      returning(500),
			broken:   returning("500"),
			findings: says("was: type int"),
		},
		"field added to an unnamed struct": {
			old:      returning(struct{ Cents int }{500}),
			broken:   returning(struct{ Cents, Fee int }{500, 1}),
			safe:     returning(bill{500, 1}, idem.WithTypeName[bill]("struct{Cents int}")),
			findings: says("was: type struct{Cents int}", "WithTypeName"),
		},
		"codec": {
			old:      edited(bill{500, 1}, idem.WithCodec(own)),
			broken:   edited(bill{500, 1}),
			safe:     edited(bill{500, 1}, idem.WithCodec(codec.MessagePack(), own)),
			findings: says("Pass the old codec"),
		},
		"transform removed": {
			old:      encrypting(charging, "a"),
			broken:   shop{resumable: true}.build,
			findings: says("Keep the old transforms"),
		},
		"step renamed along with a former key": {
			old:      shop{body: inStep("a", charging)}.build,
			broken:   shop{name: "buy", option: wasKey("order-7", "pay"), body: inStep("b", charging)}.build,
			findings: says("Keep the step's old name"),
		},
		"job added": {
			old:  committing(withoutEffect),
			safe: committing(inJob("a", 1, mail)),
		},
	}
}

// check saves the old version, and tries the other two against it. It returns the old version's
// file.
func (r refactor) check(t *testing.T, opts ...Option) (saved string) {
	t.Helper()
	dir := t.TempDir()
	opts = slices.Concat(opts, r.opts)
	wantReport(t, saveVersion(t, dir, r.old, opts...))
	wantReport(t, checkVersions(t, dir, r.old, opts...))
	before := savedFiles(t, dir)

	if r.broken != nil {
		report := saveVersion(t, dir, r.broken, opts...)
		t.Log(report)
		wantReport(t, report, append(r.findings, "after a deployment")...)
		if got := strings.Count(report, "\nSee "+deploymentGuide); got != 1 {
			t.Errorf("got %d remedies, want 1", got)
		}
		if !slices.Equal(savedFiles(t, dir), before) {
			t.Error("a broken version changed the files")
		}
	}
	if r.safe != nil {
		wantReport(t, saveVersion(t, dir, r.safe, opts...))
		wantReport(t, checkVersions(t, dir, r.safe, opts...))
	}
	return before[0]
}

// wantCompleteEndings fails if a version couldn't finish its own states, which would weaken their
// checks.
func wantCompleteEndings(t *testing.T, saved string) {
	t.Helper()
	if strings.Contains(saved, `"incomplete"`) {
		t.Errorf("a state was not restored faithfully:\n%s", saved)
	}
}

func TestBrokenRefactorFailsAndSafeOnePasses(t *testing.T) {
	t.Parallel()
	for name, r := range refactors() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			wantCompleteEndings(t, r.check(t))
		})
	}
}

func TestCorrectedHandlerFinishesItsOwnStates(t *testing.T) {
	t.Parallel()
	eachMistake(t, func(t *testing.T, _ string, m mistake) {
		t.Helper()
		wantCompleteEndings(t, refactor{old: m.as(false)}.check(t))
	})
}

func TestCutoffPassesOnlyIfItCoversTheRequest(t *testing.T) {
	t.Parallel()
	const orderedAt = 10
	since := func(cutoff int) version {
		if orderedAt < cutoff {
			return running(charging)
		}
		return running(inStep("charge", charging))
	}
	refactor{
		old:    running(charging),
		broken: since(5),
		safe:   since(20),
	}.check(t)
}

func TestSavedSagaDoesNotAge(t *testing.T) {
	t.Parallel()
	after := func(age time.Duration, step string) version {
		return running(func(*Process) func(context.Context) (string, error) {
			return func(ctx context.Context) (string, error) {
				now := time.Now().Add(age)
				began, err := idem.Step(ctx, "begin", func(context.Context) (time.Time, error) { return now, nil })
				if err == nil && now.Sub(began) > time.Hour {
					err = errors.New("the provider has forgotten the key")
				}
				return "", err
			}
		}, inStep(step, charging))
	}
	refactor{
		old:      after(0, "a"),
		safe:     after(48*time.Hour, "a"),
		broken:   after(48*time.Hour, "b"),
		findings: []string{"happened 2 times"},
	}.check(t)
}

func TestCallThatNeedsItsRowsStillChecksEffects(t *testing.T) {
	t.Parallel()
	insert, load, emptyTable := ownRow()
	a := inStep("a", charging)
	b := inStep("b", charging)
	asNumber := func(*Process) func(context.Context) (string, error) {
		return func(ctx context.Context) (string, error) {
			return "", testenv.ErrorOf(idem.Step(ctx, "a", func(context.Context) (int, error) { return 1, nil }))
		}
	}
	placing := func(job body) version { return committing(inOrder(insert, job)) }
	mail := inOrder(load, effectFor("mail", "mail", After()))

	for _, r := range []refactor{
		{
			old:      running(insert, a),
			safe:     running(insert, a, load),
			broken:   running(insert, b, load),
			findings: []string{"happened 2 times"},
		},
		{
			old:      running(insert, inStep("a", withoutEffect)),
			broken:   running(insert, asNumber, inStep("load", load)),
			findings: []string{"cannot be read"},
		},
		{
			old:      running(insert, load, a),
			broken:   running(insert, load, b),
			findings: []string{"another key"},
			safe:     shop{name: "buy", option: wasKey("order-7", "pay"), body: inOrder(insert, load, a)}.build,
		},
		{
			old:      placing(inJob("a", 1, mail)),
			safe:     placing(inJob("b", 1, mail, idem.WithFormerName("a"))),
			broken:   placing(inJob("a", 1, inOrder(load, effectFor("mail", "send", After())))),
			findings: []string{"another key"},
		},
	} {
		r.check(t, emptyTable)
	}
}

// treatPackageAsMain returns this package's import path.
func treatPackageAsMain(t *testing.T) string {
	t.Helper()
	const path = "github.com/idem-go/idem/idemtest"
	original := testedMainPath
	t.Cleanup(func() { testedMainPath = original })
	testedMainPath = func() string { return path }
	return path
}

func TestMainTypesAreNamedAsInProduction(t *testing.T) { //nolint:paralleltest // it replaces testedMainPath
	path := treatPackageAsMain(t)
	refactor{
		old:      returning(bill{}),
		broken:   returning(invoice{}, idem.WithTypeName[invoice]("invoice", path+".bill")),
		safe:     returning(invoice{}, idem.WithTypeName[invoice]("invoice", "main.bill")),
		findings: []string{"was: type main.bill"},
	}.check(t)
}

func TestMainTypeStaysReadableWhenContextValuesAreAdded(t *testing.T) { //nolint:paralleltest // it replaces testedMainPath
	treatPackageAsMain(t)
	mail := effectFor("mail", "mail", After())
	withTenant := idem.WithResumeValues(
		func(context.Context) map[string]string { return map[string]string{"tenant": "ann"} },
		func(ctx context.Context, _ map[string]string) (context.Context, error) { return ctx, nil })

	wantCompleteEndings(t, refactor{old: committing(inJob("mail", invoice{}, mail, withTenant))}.check(t))
	refactor{
		old:  committing(inJob("mail", invoice{}, mail)),
		safe: committing(inJob("mail", invoice{}, mail, withTenant)),
	}.check(t)
}

func TestComparisonIgnoresTheTimeZone(t *testing.T) {
	t.Parallel()
	if !isSameValue(decodeResponse(`201 {"At":"2026-01-01T13:00:00+01:00"}`), decodeResponse(`201 {"At":"2026-01-01T12:00:00Z"}`)) {
		t.Error("the time zone counts as a difference")
	}
}
