package mongourl

import (
	"net/url"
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
