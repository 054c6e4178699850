package recipes_test

// This file follows the advice that changes where a transport finds its key or its route.

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemhttp"
	idemclient "github.com/idem-go/idem/transports/idemhttp/client"
	"github.com/idem-go/idem/transports/idemqueue"
)

func consuming(key idem.KeyFunc[string]) version {
	return func(p *process) endpoint {
		handle := must(idemqueue.Processor(p.ordersOp(), "pay", key, p.fulfill, idem.WithFailurePolicy(idem.PolicyCache)))
		return func(ctx context.Context, order string) (string, error) {
			id, decision := handle(ctx, order)
			return id, decision.Err
		}
	}
}

func TestFirstKeyMustKeepTheSourceThatEarlierMessagesUsed(t *testing.T) {
	t.Parallel()
	header := idem.KeyOf(func(order string) string { return "key-of-" + order })
	messageID := idem.KeyOf(func(order string) string { return "message-" + order })
	headerOfNewMessages := func(order string) (string, error) {
		if strings.HasSuffix(order, "new") {
			return header(order)
		}
		return "", nil
	}

	expectHarm(t, everyOrderRunsAgain, everyOrderRunsAgain, map[string]deployment{
		"a new first source": {consuming(messageID), consuming(idemqueue.FirstKey(header, messageID))},
	})
	expectNoHarm(t, map[string]deployment{
		"a new last source":                   {consuming(header), consuming(idemqueue.FirstKey(header, messageID))},
		"a source that earlier messages lack": {consuming(messageID), consuming(idemqueue.FirstKey(headerOfNewMessages, messageID))},
	})
}

// hashingIDsIf is a hook that replaces some of its events' IDs with their hashes.
func hashingIDsIf(needsHash func(id string) bool) version {
	return servingWebhooks("/hooks", nil, idemhttp.WithWebhook(func(r *http.Request) (string, error) {
		id, err := idemhttp.KeyFromJSON("id")(r)
		if err != nil || id == "" || !needsHash(id) {
			return id, err
		}
		return fmt.Sprintf("%x", sha256.Sum256([]byte(id))), nil
	}))
}

func isInvalidKey(id string) bool {
	return len(id) > 255 || strings.ContainsFunc(id, func(r rune) bool { return r < ' ' || r > '~' })
}

func TestLiveHookCanHashOnlyTheIDsThatItRejected(t *testing.T) {
	t.Parallel()
	old := servingWebhooks("/hooks", nil, asWebhook)
	keyFromFields := idemhttp.WithWebhook(func(r *http.Request) (string, error) {
		id, err := idemhttp.KeyFromJSON("id")(r)
		return idem.JoinKey("paid", id, "1"), err
	})

	expectHarm(t, everyOrderRunsAgain, everyOrderRunsAgain, map[string]deployment{
		"every ID":                 {old, hashingIDsIf(func(string) bool { return true })},
		"fields instead of the ID": {old, servingWebhooks("/hooks", nil, keyFromFields)},
	})
	expectNoHarm(t, map[string]deployment{"invalid IDs": {old, hashingIDsIf(isInvalidKey)}})
}

func TestRejectedEventRunsOnceWhenItsIDIsHashed(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	p := s.start()
	ids := []string{"café", strings.Repeat("x", 256)}
	for _, id := range ids {
		expect(t, "a delivery to the old version", p.send(servingWebhooks("/hooks", nil, asWebhook)(p), id), "status 400")
		for range 2 {
			testenv.Must(t, p.send(hashingIDsIf(isInvalidKey)(p), id))
			s.bank.forgetKeys()
		}
	}
	expect(t, "charges", s.bank.charges(), strings.Join(ids, ", "))
}

// A function URL leaves RequestURI empty, and withRequestURI in examples/lambda fills it in.
func withoutRequestURI(r *http.Request) { r.RequestURI = "" }
func withRequestURI(r *http.Request)    { r.RequestURI = r.URL.RequestURI() }

// mountedAt is a version that serves /pay below a prefix, which it strips.
func mountedAt(prefix string, prepare func(*http.Request), former idem.Option, opts ...idemhttp.Option) version {
	return func(p *process) endpoint {
		protect := must(idemhttp.New(p.ordersOpWithFormerKey(former), append([]idemhttp.Option{asAnn, idemhttp.WithLogger(p.log.Logger())}, opts...)...))
		mounted := http.StripPrefix(prefix, protect(http.HandlerFunc(p.serveOrder)))
		return postingTo(prefix+"/pay", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			prepare(r)
			mounted.ServeHTTP(w, r)
		}))
	}
}

func TestRequestURIAffectsOnlyRoutesWhosePathIsRewritten(t *testing.T) {
	t.Parallel()
	old := mountedAt("/shop", withoutRequestURI, nil)
	named := idemhttp.WithScope("payments")

	expectNoHarm(t, map[string]deployment{"no prefix": {mountedAt("", withoutRequestURI, nil), mountedAt("", withRequestURI, nil)}})
	expectHarm(t, everyOrderRunsAgain, everyOrderRunsAgain, map[string]deployment{"a prefix": {old, mountedAt("/shop", withRequestURI, nil)}})
	expectNoHarm(t, map[string]deployment{
		"WithFormerKey": {old, mountedAt("/shop", withRequestURI, formerScopes("POST /pay", "ann"))},
	})
	expectMismatches(t, map[string]deployment{
		"WithScope": {mountedAt("/shop", withoutRequestURI, nil, named), mountedAt("/shop", withRequestURI, nil, named)},
	})
}

// payingThroughTheClient is a version that reaches its provider through idem's HTTP client, with
// the context that keyed returns.
func payingThroughTheClient(keyed func(ctx context.Context, order string) context.Context) version {
	return payingWith(func(_, step context.Context, p *process, order string) (string, error) {
		var sentKey string
		recordKey := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { sentKey = r.Header.Get(idemclient.DefaultKeyHeader) })
		request := must(http.NewRequestWithContext(keyed(step, order), http.MethodPost, "http://localhost/charges", http.NoBody))
		response, err := must(idemclient.NewTransport(handlerTransport{recordKey})).RoundTrip(request)
		if err != nil {
			return "", err
		}
		defer response.Body.Close()
		return p.bank.pay(sentKey, order)
	})
}

func TestPurposeCanReplaceAStepKeyButNotAKeyOfYourOwn(t *testing.T) {
	t.Parallel()
	ownKey := payingThroughTheClient(idemclient.ContextWithKey)
	purpose := payingThroughTheClient(func(ctx context.Context, _ string) context.Context { return idem.ContextWithPurpose(ctx, "provider") })

	unfinished := harm{"charged again": "timed-out crashed saga-timed-out saga-crashed"}
	expectHarm(t, unfinished, unfinished, map[string]deployment{"your own key": {ownKey, purpose}})
	expectNoHarm(t, map[string]deployment{
		"StepKey":             {executing(), purpose},
		"only for new orders": onlyForNewOrders(ownKey, purpose),
	})
}
