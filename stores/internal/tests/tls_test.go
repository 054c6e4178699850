package tests_test

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/stores"
)

// spellings lists what must open, and what must be refused, by a server that insists on TLS and on
// a client certificate. The server's certificate is for localhost, and of a private CA.
var spellings = []struct {
	host, parameters string
	opens            bool
}{
	{"localhost", "sslmode=verify-full&sslrootcert=DIR/ca.crt&CLIENT", true},
	{"localhost", "ssl-mode=VERIFY_IDENTITY&ssl-ca=DIR/ca.crt&ssl-cert=DIR/client.crt&ssl-key=DIR/client.key", true},
	{"localhost", "ssl=true&ssl_ca_certs=DIR/ca.crt&ssl_certfile=DIR/client.crt&ssl_keyfile=DIR/client.key", true},
	{"localhost", "sslaccept=strict&tlsCAFile=DIR/ca.crt&CLIENT", true},
	{"127.0.0.1", "sslmode=verify-ca&sslrootcert=DIR/ca.crt&CLIENT", true},
	{"127.0.0.1", "sslmode=require&CLIENT", true},
	{"127.0.0.1", "sslmode=require&tlsCertificateKeyFile=DIR/client.pem", true},
	{"127.0.0.1", "tls=skip-verify&CLIENT", true},
	{"127.0.0.1", "ssl=true&ssl_cert_reqs=none&CLIENT", true},
	{"127.0.0.1", `ssl={"rejectUnauthorized":false}&CLIENT`, true},

	{"127.0.0.1", "sslmode=verify-full&sslrootcert=DIR/ca.crt&CLIENT", false},
	{"localhost", "sslmode=verify-full&sslrootcert=DIR/other.crt&CLIENT", false},
	{"localhost", "sslmode=verify-ca&sslrootcert=DIR/other.crt&CLIENT", false},
	{"localhost", "sslmode=require&sslrootcert=DIR/other.crt&CLIENT", false},
	{"localhost", "sslmode=require&sslrootcert=DIR/missing.crt&CLIENT", false},
	{"localhost", "sslrootcert=DIR/other.crt&CLIENT", false},
	{"localhost", "sslrootcert=system&CLIENT", false},
	{"localhost", "sslmode=verify-full&skip_verify=true&CLIENT", false},
	{"localhost", `ssl={"rejectUnauthorized":true}&CLIENT`, false},
	{"localhost", "sslmode=verify-full&sslrootcert=DIR/ca.crt", false},
}

func TestEveryStoreChecksItsServerAsTheURLAsks(t *testing.T) {
	t.Parallel()
	allstores.Each(t, append([]testenv.Name{testenv.Redis}, sqlServers...), func(t *testing.T, name testenv.Name) {
		t.Helper()
		dir := testenv.Certificates(t)
		u, port := serverWithTLS(t, name, dir)
		fill := strings.NewReplacer("DIR", dir, "CLIENT", "sslcert="+dir+"/client.crt&sslkey="+dir+"/client.key")

		for _, s := range spellings {
			u.Host = s.host + ":" + port
			u.RawQuery = fill.Replace(s.parameters)
			store, err := stores.Open(t.Context(), u.String(), stores.Options{Existing: true})
			if err == nil {
				testenv.Must(t, store.Close())
			}
			if (err == nil) != s.opens {
				t.Errorf("%s?%s: got %v, want it to open: %v", s.host, s.parameters, err, s.opens)
			}
		}
	})
}

func TestSentinelsGetTLSToo(t *testing.T) {
	t.Parallel()
	dir := testenv.Certificates(t)
	master := startRedis(t, redisTLS(dir))
	sentinel := startRedis(t, redisTLS(dir)+"tls-replication yes\nrequirepass secret\nsentinel monitor idem 127.0.0.1 "+master+" 1\n", "--sentinel")

	files := "sslrootcert=" + dir + "/ca.crt&sslcert=" + dir + "/client.pem"
	wantSameStore(t, "rediss://localhost:"+master+"?"+files,
		"rediss://"+testenv.Nobody+",localhost:"+sentinel+"?master_set=idem&sentinel_password=secret&"+files)
}

func TestMySQLIsEncryptedByDefault(t *testing.T) {
	t.Parallel()
	u := urlOf(t, testenv.MySQL)
	for parameters, want := range map[string]bool{"": true, "ssl-mode=PREFERRED": true, "tls=false": false} {
		u.RawQuery = parameters
		var name, cipher string
		db := poolOf(open(t, u.String(), stores.Options{Existing: true}))
		testenv.Must(t, db.QueryRowContext(t.Context(), "SHOW SESSION STATUS LIKE 'Ssl_cipher'").Scan(&name, &cipher))
		if (cipher != "") != want {
			t.Errorf("%q: got the cipher %q, want one: %v", parameters, cipher, want)
		}
	}
}

func TestUnknownParameterAboutTLSIsRefusedBeforeConnecting(t *testing.T) {
	t.Parallel()
	for _, scheme := range []string{"postgres", "mysql", "redis", "rediss"} {
		for _, parameter := range []string{
			"sslmode=hunter2", "tls=hunter2", "ssl=Amazon%20RDS", `ssl={"ca":"hunter2"}`, "ssl_cert_reqs=hunter2", "skip_verify=hunter2",
			"sslcrl=hunter2", "SSL-CIPHER=hunter2", "enabledTLSProtocols=hunter2", "trustStore=hunter2", "ca_certs=hunter2", "tls.ca=hunter2",
		} {
			name, _, _ := strings.Cut(parameter, "=")
			_, err := stores.Open(t.Context(), scheme+"://"+testenv.Nobody+"/1?"+parameter, stores.Options{})
			if got := fmt.Sprint(err); !strings.Contains(got, `parameter "`+name+`"`) || strings.Contains(got, "hunter2") {
				t.Errorf("%s with %s: got %q, want the name of the parameter without its value", scheme, parameter, got)
			}
		}
	}
}

func redisTLS(dir string) string {
	return strings.ReplaceAll("port 0\ntls-port PORT\ntls-cert-file DIR/server.crt\ntls-key-file DIR/server.key\ntls-ca-cert-file DIR/ca.crt\n", "DIR", dir)
}

// serverWithTLS returns the URL and the port of a server for [spellings]. The shared SQL servers
// have no such certificates, so a relay in front of them ends TLS.
func serverWithTLS(t *testing.T, name testenv.Name, dir string) (u url.URL, port string) {
	t.Helper()
	if name == testenv.Redis {
		return url.URL{Scheme: "redis"}, startRedis(t, redisTLS(dir))
	}

	pair, err := tls.LoadX509KeyPair(dir+"/server.crt", dir+"/server.key")
	testenv.Must(t, err)
	ca, err := os.ReadFile(dir + "/ca.crt")
	testenv.Must(t, err)
	config := &tls.Config{Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: x509.NewCertPool()}
	config.ClientCAs.AppendCertsFromPEM(ca)

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	testenv.Must(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	u = urlOf(t, name)
	target := u.Host
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go func() { _ = relay(name, client, target, config) }()
		}
	}()

	_, port, _ = net.SplitHostPort(listener.Addr().String())
	return u, port
}

func relay(name testenv.Name, client net.Conn, target string, config *tls.Config) error {
	defer client.Close()
	server, err := net.Dial("tcp", target)
	if err != nil {
		return err
	}
	defer server.Close()

	if name == testenv.Postgres { // the client asks for TLS in 8 bytes
		_, err = io.CopyN(io.Discard, client, 8)
		_, _ = io.WriteString(client, "S")
	} else { // the server greets, and the client asks for TLS
		err = errors.Join(copyMySQLPacket(client, server), copyMySQLPacket(server, client))
		server = tls.Client(server, &tls.Config{InsecureSkipVerify: true}) // MySQL signs its own certificate
	}
	if err != nil {
		return err
	}

	encrypted := tls.Server(client, config)
	ended := make(chan error, 2)
	for to, from := range map[net.Conn]net.Conn{server: encrypted, encrypted: server} {
		go func() {
			_, err := io.Copy(to, from)
			ended <- err
		}()
	}
	return <-ended
}

func copyMySQLPacket(to io.Writer, from io.Reader) error {
	var header [4]byte
	if _, err := io.ReadFull(io.TeeReader(from, to), header[:]); err != nil {
		return err
	}
	_, err := io.CopyN(to, from, int64(header[0])|int64(header[1])<<8)
	return err
}

func TestErrorShowsNoKeyThatStandsInTheURL(t *testing.T) {
	t.Parallel()
	allstores.Each(t, append([]testenv.Name{testenv.Redis}, sqlServers...), func(t *testing.T, name testenv.Name) {
		t.Helper()
		dir := testenv.Certificates(t)
		u, port := serverWithTLS(t, name, dir)
		u.Host = "localhost:" + port
		key, err := os.ReadFile(dir + "/other.key")
		testenv.Must(t, err)
		lines := strings.Split(strings.TrimSpace(string(key)), "\n")
		body := lines[1 : len(lines)-1]

		for form, value := range map[string]string{
			"PEM": string(key), "its body": strings.Join(body, ""), "PEM in base64": base64.StdEncoding.EncodeToString(key),
		} {
			for _, more := range []string{"", "&sslinline=true"} {
				u.RawQuery = "sslmode=require&sslcert=" + dir + "/client.crt&sslkey=" + url.QueryEscape(value) + more
				_, err := stores.Open(t.Context(), u.String(), stores.Options{Existing: true})
				if err == nil || strings.Contains(err.Error(), body[0][40:]) || strings.Contains(err.Error(), value[len(value)-60:len(value)-30]) {
					t.Errorf("%s%s: got %v, want an error without the key", form, more, err)
				}
			}
		}
	})
}
