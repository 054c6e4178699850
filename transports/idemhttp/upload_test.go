package idemhttp_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemhttp"
)

// randomText joins up to n of the words.
func randomText(random *rand.Rand, n int, words ...string) string {
	var text strings.Builder
	for range random.IntN(n + 1) {
		text.WriteString(words[random.IntN(len(words))])
	}
	return text.String()
}

func randomFields(random *rand.Rand) string {
	words := []string{"a", "b", "B", "&", "&", "=", "=", "[]", "%5B%5d", "+", " ", "%20", "%26", "%3d", "%2B", "~", "*", "/", "é", "\xff", "%00"}
	if random.IntN(4) == 0 {
		words = append(words, "%", "%4", "%zz", ";", "\n", "{")
	}
	return randomText(random, 12, words...)
}

func randomJSON(random *rand.Rand, depth int) string {
	if depth == 0 || random.IntN(3) == 0 {
		return []string{"1", "-12.50", "1e3", "null", `""`, `"a,b:c"`, `"\u00e9\/"`, "[]", "[1, {}]"}[random.IntN(9)]
	}
	members := make([]string, random.IntN(14))
	for i := range members {
		members[i] = fmt.Sprintf(`"m%d": %s`, random.IntN(5000), randomJSON(random, depth-1))
	}
	return "{" + strings.Join(members, ",") + "}"
}

func randomParts(random *rand.Rand) string {
	var body strings.Builder
	for range random.IntN(5) {
		fmt.Fprintf(&body, "--B\r\nContent-Disposition: form-data; name=%q\r\n%s\r\n%s\r\n",
			randomText(random, 2, "a", "b", "[]"), randomText(random, 1, "Content-Type: text/plain\r\n"),
			randomText(random, 6, "x", "\r\n", "--", "--Bx", strings.Repeat("long", 1500)))
	}
	body.WriteString([]string{"--B--\r\n", "--B--\r\n", "--B--", "x--B--", ""}[random.IntN(5)])
	return body.String()
}

// Fingerprints are stored. The sums were computed by the release 5088082, and must never be
// changed.
func TestFingerprintsOfRandomRequestsAreThoseOfTheRelease(t *testing.T) {
	t.Parallel()
	document := func(random *rand.Rand) string { return randomJSON(random, 3) + randomText(random, 1, " ", " ", "}") }
	compressed := func(random *rand.Rand) string { return randomText(random, 5, "\x1f\x8b\x08", "a", "bcd") }
	for _, row := range []struct {
		kind, encoding string
		body           func(*rand.Rand) string
		want           string
	}{
		{"application/x-www-form-urlencoded", "", randomFields, "e20e724e22247de6"},
		{"application/json", "", document, "59d446351c900e0c"},
		{"application/json", "gzip", compressed, "0154979a51965bf2"},
		{"multipart/form-data; boundary=B", "", randomParts, "eee84ad80140f2af"},
		{"multipart/mixed; boundary=B", "", randomParts, "cf9deff00112ff6c"},
		{"application/octet-stream", "", compressed, "1115bc1bdeefbb1d"},
	} {
		random, sum := rand.New(rand.NewPCG(1, 2)), sha256.New()
		for range 1000 {
			r := httptest.NewRequest(http.MethodPost, "/", http.NoBody)
			r.URL.RawQuery = randomFields(random)
			r.RequestURI = "/?" + r.URL.RawQuery
			r.Header = http.Header{"Content-Type": {row.kind}, "Content-Encoding": {row.encoding}}
			sent := row.body(random)
			body := []byte(sent)
			fingerprint, err := idemhttp.QueryAndBody(r, body)
			testenv.Must(t, err)
			if string(body) != sent {
				t.Fatalf("the body %q was changed to %q", sent, body)
			}
			fmt.Fprintf(sum, "%d:%s", len(fingerprint), fingerprint)
		}
		if got := hex.EncodeToString(sum.Sum(nil)[:8]); got != row.want {
			t.Errorf("%s %s: got the sum %s, want %s", row.kind, row.encoding, got, row.want)
		}
	}
}

func TestHandlerGetsTheWholeBodyWhateverLengthIsAnnounced(t *testing.T) {
	t.Parallel()
	const limit = 100_000
	echo := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.Copy(w, r.Body) })
	h := behind(t, inMemory(t), echo, idemhttp.WithMaxBody(limit))
	for _, size := range []int{1, 2, 513, 32<<10 - 1, 32 << 10, 32<<10 + 1, 64 << 10, limit, limit + 1} {
		body := make([]byte, size)
		_, _ = rand.NewChaCha8([32]byte{}).Read(body)
		for _, announced := range []int{-1, 1, min(size, limit), limit} {
			for i, reader := range []func(io.Reader) io.Reader{iotest.HalfReader, iotest.DataErrReader} {
				r := httptest.NewRequest(http.MethodPost, "/", reader(bytes.NewReader(body)))
				r.ContentLength = int64(announced)
				r.Header.Set("Idempotency-Key", fmt.Sprint(size, "-", announced, "-", i))
				w := httptest.NewRecorder()
				h.ServeHTTP(w, r)
				if size > limit && w.Code != http.StatusRequestEntityTooLarge || size <= limit && !bytes.Equal(w.Body.Bytes(), body) {
					t.Errorf("%d bytes, announced as %d: got the status %d and %d bytes", size, announced, w.Code, w.Body.Len())
				}
			}
		}
	}
}

// BenchmarkUpload reports how many times its size an upload of 8 MB allocates. It fails above five.
func BenchmarkUpload(b *testing.B) {
	const size = 8_000_000
	fill := func(text string) string { return strings.Repeat(text, size/len(text)) }
	file := upload("B", `name="key":k`, `name="scan":`+fill("x"))
	record := `{"id":1234,"name":"Ann","city":"Oslo","zip":"0150","paid":true,"amount":12.5,"tax":2.5,"unit":"EUR","note":null,"rank":17},`
	for _, row := range []struct {
		name     string
		message  message
		encoding string
		option   idemhttp.Option
	}{
		{name: "bytes", message: typed("application/pdf", fill("x"))},
		{name: "gzip", message: typed("application/json", "\x1f\x8b\x08"+fill("x")), encoding: "gzip"},
		{name: "multipart", message: file},
		{name: "multipart in a scope", message: file, option: idemhttp.WithScope("uploads")},
		{name: "multipart with its key", message: file, option: idemhttp.WithWebhook(idemhttp.KeyFromForm("key"))},
		{name: "form", message: urlEncoded("scan=" + fill("abc%2f+/"))},
		{name: "JSON string", message: typed("application/json", `{"scan":"`+fill(`abcdefg\/`)+`"}`)},
		{name: "JSON numbers", message: typed("application/json", "["+fill("1,25,")+"0]")},
		{name: "JSON records", message: typed("application/json", "["+fill(record)+"0]")},
	} {
		b.Run(row.name, func(b *testing.B) {
			opts := []idemhttp.Option{idemhttp.WithMaxBody(2 * size)}
			if row.option != nil {
				opts = append(opts, row.option)
			}
			h := behind(b, inMemory(b), numbering(), opts...)
			row.message.header.Set("Content-Encoding", row.encoding)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			for b.Loop() {
				if w := row.message.send(h); w.Code >= http.StatusBadRequest {
					b.Fatalf("got %d %q, want a success", w.Code, w.Body)
				}
			}
			runtime.ReadMemStats(&after)
			times := float64(after.TotalAlloc-before.TotalAlloc) / float64(b.N) / size
			b.ReportMetric(times, "times-its-size")
			if times > 5 {
				b.Errorf("an upload allocates %.1f times its size, want at most 5", times)
			}
		})
	}
}
