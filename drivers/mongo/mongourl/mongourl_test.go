package mongourl

import (
	"fmt"
	"math"
	"net"
	"strings"
	"testing"

	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/x/mongo/driver/dns"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/stores"
)

// TestMain replaces the client's resolver, so that no test asks the DNS.
func TestMain(m *testing.M) {
	dns.DefaultResolver.LookupTXT = func(string) ([]string, error) { return []string{"authSource=admin"}, nil }
	dns.DefaultResolver.LookupSRV = func(_, _, name string) (string, []*net.SRV, error) {
		if name != "db.shop.test" {
			return "", nil, &net.DNSError{Err: "no such host", Name: name, IsNotFound: true}
		}

		return "", []*net.SRV{{Target: "a.shop.test.", Port: 1}, {Target: "b.shop.test.", Port: 2}}, nil
	}

	testenv.ResolveRemoteHost()
	m.Run()
}

func TestURLsAreReadAsPeoplePasteThem(t *testing.T) {
	t.Parallel()

	for address, want := range map[string]string{
		"mongodb://a/shop":                                "[a] shop, pool 20",
		`"MongoDB://a/shop/"`:                             "[a] shop, pool 20",
		"mongodb://a:1,b,[::1]:3/shop?replicaSet=x":       "[a:1 b [::1]:3] shop, pool 20",
		"mongodb://%2Ftmp%2Fm.sock/shop":                  "[/tmp/m.sock] shop, pool 20",
		"mongodb://a/caf%C3%A9#calls":                     "[a] café, pool 20",
		"mongodb://a/shop?maxPoolSize=7":                  "[a] shop, pool 7",
		"mongodb://a/shop?minPoolSize=50":                 "[a] shop, pool 50",
		"mongodb://a/shop?appName=api@elsewhere":          "[a] shop, pool 20",
		"mongodb://app:p@ss:w+rd%@a:1,b:2/shop":           "[a:1 b:2] shop, pool 20, app of shop with p@ss:w+rd%",
		"mongodb://app:p/s?s#@a,b/shop#calls":             "[a b] shop, pool 20, app of shop with p/s?s#",
		"mongodb://app:p%40ss@a/shop?authSource=admin":    "[a] shop, pool 20, app of admin with p@ss",
		"mongodb+srv://app:p@ss@db.shop.test/shop?w=1":    "[a.shop.test:1 b.shop.test:2] shop, pool 20, app of admin with p@ss, TLS",
		"mongodb://a/shop?sslmode=require":                "[a] shop, pool 20, TLS",
		"mongodb://a/shop?w=1;ssl=true":                   "[a] shop, pool 20, TLS",
		"mongodb://a/shop?tlsInsecure=true":               "[a] shop, pool 20",
		"mongodb+srv://app:x@db.shop.test/shop?tls=false": "[a.shop.test:1 b.shop.test:2] shop, pool 20, app of admin with x",
	} {
		u, err := stores.Parse(address)
		testenv.Must(t, err)

		settings, database, err := parse(u, stores.Options{MaxConnections: 20})
		testenv.Must(t, err)

		got := fmt.Sprintf("%v %s, pool %d", settings.Hosts, database, *settings.MaxPoolSize)
		if auth := settings.Auth; auth != nil {
			got += fmt.Sprintf(", %s of %s with %s", auth.Username, auth.AuthSource, auth.Password)
		}

		if settings.TLSConfig != nil {
			got += ", TLS"
		}

		if err := settings.Validate(); err != nil || got != want {
			t.Errorf("%s: got %q, %v, want %q", address, got, err, want)
		}
	}
}

func TestErrorsSayWhatIsWrongWithoutThePassword(t *testing.T) {
	t.Parallel()

	const (
		server = "mongodb://app:hunter2@" + testenv.Nobody
		quick  = "?serverSelectionTimeoutMS=1"
	)

	for address, want := range map[string]string{
		server:                                          "has no database name",
		server + "/?replicaSet=x":                       "has no database name",
		server + "?replicaSet=x":                        "has no database name",
		server + "/admin":                               "reserved for MongoDB",
		server + "/shop.calls":                          "#COLLECTION",
		server + "/shop/calls":                          "#COLLECTION",
		server + "/shop&w=1":                            "?PARAMETERS",
		server + "/shop#calls?w=1":                      "#COLLECTION",
		server + "/shop?appName=x#calls/2":              "#COLLECTION",
		server + "/shop#a$b":                            "use a name such as",
		server + "/shop?maxPoolSize=many":               "check parameter maxPoolSize",
		server + "/shop" + quick:                        "cannot connect to the store",
		"mongodb:app:hunter2@" + testenv.Nobody:         "use mongodb://",
		"mongodb://app:hunter2/shop":                    "invalid host or port",
		"mongodb+srv://app:hunter2@db.shop.test/?w=1":   "has no database name",
		"mongodb+srv://app:hunter2@db.typo.test/shop":   "SRV record",
		"mongodb+srv://app:hunter2@db.shop.test:1/shop": "port",

		"mongodb://" + testenv.Nobody + "/shop?authMechanismProperties=AWS_SESSION_TOKEN:hunter2%":      "cannot use store URL",
		"mongodb://" + testenv.Nobody + "/shop?tlsCertificateKeyFilePassword=hunter2%;tlsCAFile=ca.pem": "read the store's CA certificate",
		"mongodb://" + testenv.Nobody + "/shop?tlsCertificateKeyFilePassword=hunter2%;w=1":              "cannot use store URL",
		"mongodb://" + testenv.Nobody + "/shop?w=1;tlsCRLFile=hunter2":                                  "unsupported TLS parameter",
	} {
		_, err := stores.Open(t.Context(), address, stores.Options{})
		if got := fmt.Sprintf("%+v", err); !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("%s: got %q, want %q and no password", address, got, want)
		}
	}
}

func TestClientAcceptsTheLargestConnectionLimit(t *testing.T) {
	t.Parallel()

	// The client creates its pool without waiting for the server to respond.
	u, err := stores.Parse("mongodb://" + testenv.Address(t) + "/shop")
	testenv.Must(t, err)

	settings, _, err := parse(u, stores.Options{MaxConnections: math.MaxInt})
	testenv.Must(t, err)

	client, err := mongo.Connect(settings)
	testenv.Must(t, err)
	testenv.Must(t, client.Disconnect(t.Context()))
}
