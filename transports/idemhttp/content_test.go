package idemhttp_test

import (
	"bytes"
	"compress/flate"
	"compress/gzip"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemhttp"
)

const byteOrderMark = "\ufeff"

func rawDeflateText(text string) string {
	var b bytes.Buffer
	w, _ := flate.NewWriter(&b, flate.BestCompression)
	_, _ = io.WriteString(w, text)
	_ = w.Close()
	return b.String()
}

func TestKeyIsFoundWhereATolerantServiceFindsIt(t *testing.T) {
	t.Parallel()
	const order = `{"order":"o-1"}`
	for name, request := range map[string]orderRequest{
		"a marked form":              {kind: orderFormType, body: byteOrderMark + "order=o-1&tip=1"},
		"a marked form inside gzip":  {kind: orderFormType, encoding: "gzip", body: gzipText(byteOrderMark + "order=o-1")},
		"a marked multipart form":    {kind: orderMultipartType, body: byteOrderMark + orderMultipartBody},
		"raw deflate as text":        {kind: "text/plain", encoding: "deflate", body: rawDeflateText(order)},
		"gzip that's called deflate": {kind: "text/plain", encoding: "deflate", body: gzipText(order)},
		"two encodings as text":      {kind: "text/plain", encoding: "deflate, identity, GZIP", body: gzipText(deflateText(order))},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			route := newOrderRoute(t, idemhttp.KeyFromJSON("order"), idemhttp.KeyFromForm("order"))
			route.serve = func(_ http.ResponseWriter, r *http.Request) {
				if got, _ := io.ReadAll(r.Body); string(got) != request.body {
					t.Errorf("the handler read %q, want the body as it was sent", got)
				}
			}
			route.wants(t, request, http.StatusOK, "o-1")
		})
	}
}

func TestTolerantSearchChangesNoKey(t *testing.T) {
	t.Parallel()
	for want, request := range map[string]orderRequest{
		"o-2": {kind: orderFormType, body: byteOrderMark + "order=o-1&order=o-2"},
		"q-1": {query: "id=q-1", kind: orderFormType, body: byteOrderMark + "order=o-1"},
		"q-2": {query: "id=q-2", kind: "text/plain", encoding: "deflate", body: rawDeflateText(`{"order":"o-1"}`)},
	} {
		newOrderRoute(t, idemhttp.KeyFromJSON("order"), idemhttp.KeyFromForm("order"), idemhttp.KeyFromQuery("id")).wants(t, request, http.StatusOK, want)
	}
}

func TestTolerantSearchRefusesNoUpload(t *testing.T) {
	t.Parallel()
	for _, request := range []orderRequest{
		{kind: orderFormType, body: byteOrderMark + "order=" + strings.Repeat("x", 300)},
		{kind: "text/plain", encoding: "deflate", body: rawDeflateText(`{"order":{"id":1}}`)},
		{kind: "text/plain", encoding: "deflate", body: rawDeflateText(`{"order":"o-1"` + strings.Repeat(" ", 5000) + "}")},
		{kind: "text/plain", encoding: "deflate", body: rawDeflateText(`{"order":"o-1"}`)[:9]},
		{kind: "text/plain", encoding: "gzip,gzip,gzip,gzip", body: gzipText("a")},
	} {
		newOrderRoute(t, idemhttp.KeyFromJSON("order"), idemhttp.KeyFromForm("order")).wants(t, request, http.StatusOK, "", "")
	}
}

func TestOutageDuringTheTolerantSearchDoesNotRunARequestUnprotected(t *testing.T) {
	t.Parallel()
	route := newOrderRoute(t, func(r *http.Request) (string, error) {
		if r.FormValue("order") == "" {
			return "", nil
		}
		return "", idem.Transient(errors.New("the orders' database is down"))
	})
	route.wants(t, orderRequest{kind: orderFormType, body: byteOrderMark + "order=o-1"}, http.StatusServiceUnavailable)
}

func TestCompressedRequestIsComparedByItsContent(t *testing.T) {
	t.Parallel()
	forms := func(text string) []orderRequest {
		return []orderRequest{
			{body: text},
			{encoding: "gzip", body: text}, // earlier middleware decompressed it
			{encoding: "gzip", body: gzipText(text)},
			{encoding: "gzip", body: gzipAtLevel(gzip.NoCompression, text)},
			{encoding: "deflate", body: deflateText(text)},
			{encoding: "deflate", body: rawDeflateText(text)},
			{encoding: "gzip, gzip", body: gzipText(gzipText(text))},
		}
	}
	send := func(route *orderRoute, request orderRequest, status int) {
		t.Helper()
		request.query, request.kind = "id=k", orderJSONType
		route.wants(t, request, status, "k")
	}

	for _, first := range forms(`{"cents":500,"to":"ann"}`) {
		route := newOrderRoute(t, idemhttp.KeyFromQuery("id"))
		send(route, first, http.StatusOK)
		for _, retry := range forms(`{"to": "ann", "cents": 500}`) {
			send(route, retry, http.StatusOK)
		}
		for _, other := range forms(`{"cents":900,"to":"ann"}`) {
			send(route, other, http.StatusUnprocessableEntity)
		}
	}
}

func TestBodyThatIsNotWhollyDecompressedIsComparedAsItWasSent(t *testing.T) {
	t.Parallel()
	padding := strings.Repeat(" ", 5000)
	for name, bodies := range map[string][2]string{
		"beyond the limit":    {deflateText(padding + "500"), deflateText(padding + "900")},
		"after zlib's stream": {deflateText("pay") + "500", deflateText("pay") + "900"},
		"after a raw stream":  {rawDeflateText("pay") + "500", rawDeflateText("pay") + "900"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			route := newOrderRoute(t, idemhttp.KeyFromQuery("id"))
			route.wants(t, orderRequest{query: "id=k", kind: "text/plain", encoding: "deflate", body: bodies[0]}, http.StatusOK, "k")
			route.wants(t, orderRequest{query: "id=k", kind: "text/plain", encoding: "deflate", body: bodies[1]}, http.StatusUnprocessableEntity, "k")
		})
	}
}

func TestKeyFunctionSeesEachDistinctReadingOfABodyOnce(t *testing.T) {
	t.Parallel()
	const text, binary = "order=o-1", "\xff\xfe\xfd"
	for name, c := range map[string]struct {
		request orderRequest
		decoded []string
	}{
		"plain text":                  {orderRequest{body: text}, nil},
		"gzip":                        {orderRequest{encoding: "gzip", body: gzipText(text)}, []string{text}},
		"a mark outside a form":       {orderRequest{body: byteOrderMark + text}, nil},
		"three encodings":             {orderRequest{encoding: "gzip,gzip,gzip", body: gzipText(gzipText(gzipText(text)))}, []string{text}},
		"four encodings":              {orderRequest{encoding: "gzip,gzip,gzip,gzip", body: gzipText(gzipText(gzipText(gzipText(text))))}, nil},
		"an unknown encoding in gzip": {orderRequest{encoding: "br, gzip", body: gzipText(binary)}, nil},
	} {
		var got []string
		c.request.kind = "text/plain"
		newOrderRoute(t, func(r *http.Request) (string, error) {
			body, err := io.ReadAll(r.Body)
			got = append(got, string(body))
			return "", err
		}).wants(t, c.request, http.StatusOK, "", "")
		if want := slices.Repeat(append([]string{c.request.body}, c.decoded...), 2); !slices.Equal(got, want) {
			t.Errorf("%s: got the readings %q, want %q", name, got, want)
		}
	}
}

func TestOutageIsNotHiddenByASearchOfTheDecompressedBody(t *testing.T) {
	t.Parallel()
	newOrderRoute(t, func(r *http.Request) (string, error) {
		if r.Header.Get("Content-Encoding") == "" {
			return "", nil
		}
		return "", idem.Transient(errors.New("the orders' database is down"))
	}).wants(t, orderRequest{kind: orderJSONType, encoding: "gzip", body: gzipText("{}")}, http.StatusServiceUnavailable)
}

func gzipMessage(body string) message {
	m := typed(orderJSONType, gzipText(body))
	m.header.Set("Content-Encoding", "gzip")
	return m
}

func TestEarlierReleasesSkipOnlyACompressedRequestsFingerprint(t *testing.T) {
	t.Parallel()
	stored := func(m message) []byte {
		store := stores.Memory(t)
		m.expect(t, behind(t, stores.Operation(t, "orders", store, idem.AtLeastOnce), numbering()), "run 1")
		page, err := store.List(t.Context(), driver.ListParams{Limit: 10})
		testenv.Must(t, err)
		return page.Records[0].Fingerprint
	}
	plain, compressed := stored(typed(orderJSONType, `{"cents":500}`)), stored(gzipMessage(`{"cents":500}`))
	if bytes.Equal(plain, compressed) || !bytes.Equal(identity.InNewForm(plain), compressed) {
		t.Errorf("got %x, and %x with compression, want only the latter in the new form", plain, compressed)
	}
}

func TestCustomFingerprintReceivesOnlyTheBodyAsItWasSent(t *testing.T) {
	t.Parallel()
	var got []string
	m := gzipMessage(`{"cents":500}`)
	m.expect(t, behind(t, inMemory(t), numbering(), idemhttp.WithFingerprint(func(_ *http.Request, body []byte) ([]byte, error) {
		got = append(got, string(body))
		return body, nil
	})), "run 1")
	if !slices.Equal(got, []string{m.body}) {
		t.Errorf("got the bodies %q, want only %q", got, m.body)
	}
}

func TestCompressedRequestMatchesARecordOfItsBytes(t *testing.T) {
	t.Parallel()
	op, h, m := inMemory(t), numbering(), gzipMessage(`{"cents":500}`+strings.Repeat(" ", 5000))
	m.header.Set("Content-Type", "text/plain")
	m.expect(t, behind(t, op, h, idemhttp.WithMaxBody(1000)), "run 1") // too small to decompress it
	m.body = m.body[:4] + "time" + m.body[8:]                          // gzip's timestamp, which may differ in a retry
	m.expect(t, behind(t, op, h), "run 1")
}
