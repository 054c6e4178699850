package mongourl

import (
	"net"
	"net/url"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/stores"
)

func TestRemoteServerWithoutTLSIsRefusedUntilTheURLAllowsIt(t *testing.T) {
	t.Parallel()

	server, err := url.Parse(testenv.Backend(t, testenv.Mongo))
	testenv.Must(t, err)

	address := "mongodb://" + testenv.RemoteHost + ":" + server.Port() + "/" + testenv.UniqueName() + "?directConnection=true"

	_, err = stores.Open(t.Context(), address+"&serverSelectionTimeoutMS=500", stores.Options{Existing: true})
	testenv.WantMessage(t, err, "tlsCAFile=FILE", "tls=false")

	_, err = stores.Open(t.Context(), address+"&tls=false", stores.Options{Existing: true})
	testenv.WantMessage(t, err, "has no collection") // so the server responded
}

func TestTLSIsTurnedOnOnlyForARemoteServerWhoseURLDoesNotDecide(t *testing.T) {
	t.Parallel()

	const remote = "mongodb://" + testenv.RemoteHost + "/shop"

	for address, want := range map[string]struct{ byDefault, encrypted, verified bool }{
		remote:                                {true, true, true},
		remote + "?tls=true&tlsInsecure=true": {false, true, false},
		remote + "?tls=false":                 {},
		remote + "?sslmode=disable":           {},
		"mongodb://127.0.0.1/shop":            {},
	} {
		u := stores.URL{Scheme: "mongodb", Address: address}
		settings, _, err := parse(u, stores.Options{})
		testenv.Must(t, err)

		byDefault := verifyByDefault(u, settings)
		encrypted := settings.TLSConfig != nil

		if byDefault != want.byDefault || encrypted != want.encrypted || encrypted && settings.TLSConfig.InsecureSkipVerify == want.verified {
			t.Errorf("%s: got %t with %+v, want %+v", address, byDefault, settings.TLSConfig, want)
		}
	}
}

func TestFailureThatTheDefaultCannotHaveCausedDoesNotSuggestTurningTLSOff(t *testing.T) {
	t.Parallel()

	silent, err := net.Listen("tcp", "127.0.0.1:0")
	testenv.Must(t, err)

	defer silent.Close()

	_, port, _ := net.SplitHostPort(silent.Addr().String())

	for _, address := range []string{
		"127.0.0.1:" + port + "/shop?serverSelectionTimeoutMS=1",
		testenv.RemoteHost + ":" + port + "/shop?serverSelectionTimeoutMS=1#bad$name",
	} {
		if _, err := stores.Open(t.Context(), "mongodb://"+address, stores.Options{}); err == nil || strings.Contains(err.Error(), "tls=false") {
			t.Errorf("%s: got %v, want an error without advice about TLS", address, err)
		}
	}
}
