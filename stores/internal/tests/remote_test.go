package tests_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/stores"
)

func TestMain(m *testing.M) {
	testenv.ResolveRemoteHost()
	m.Run()
}

func TestRemoteServerIsRefusedUntilTheURLHasARemedyFromTheError(t *testing.T) {
	t.Parallel()
	for name, remedy := range map[testenv.Name]struct{ privateCA, anyHost, unverified, unencrypted string }{
		testenv.Postgres: {"sslmode=verify-full&sslrootcert=FILE", "sslmode=verify-ca&sslrootcert=FILE", "sslmode=require", "sslmode=disable"},
		testenv.MySQL:    {"ssl-mode=VERIFY_IDENTITY&ssl-ca=FILE", "ssl-mode=VERIFY_CA&ssl-ca=FILE", "tls=skip-verify", "tls=false"},
	} {
		t.Run(string(name), func(t *testing.T) {
			t.Parallel()
			dir := testenv.Certificates(t)
			client := "sslcert=" + dir + "/client.crt&sslkey=" + dir + "/client.key"
			u, tlsPort := serverWithTLS(t, name, dir)
			ownPort := u.Port()
			connect := func(port, parameters string) error {
				u.Host, u.RawQuery = testenv.RemoteHost+":"+port, parameters
				store, err := stores.Open(t.Context(), u.String(), stores.Options{Existing: true})
				if err != nil {
					return err
				}
				return store.Close()
			}

			testenv.WantMessage(t, connect(ownPort, ""), remedy.unencrypted)
			testenv.Must(t, connect(ownPort, remedy.unencrypted))

			testenv.WantMessage(t, connect(tlsPort, client), remedy.privateCA, remedy.unverified)
			testenv.Must(t, connect(tlsPort, client+"&"+remedy.unverified))

			// The server's certificate names another host.
			withCA := func(parameters, ca string) error {
				return connect(tlsPort, client+"&"+strings.Replace(parameters, "FILE", dir+"/"+ca, 1))
			}
			testenv.WantMessage(t, withCA(remedy.privateCA, "ca.crt"), "not "+testenv.RemoteHost)
			testenv.Must(t, withCA(remedy.anyHost, "ca.crt"))
			err := withCA(remedy.anyHost, "other.crt")
			testenv.WantMessage(t, err, "certificate")
			if strings.Contains(fmt.Sprint(err), remedy.unencrypted) {
				t.Errorf("got %v, want no advice to turn off a check that the URL asked for", err)
			}
		})
	}
}
