package postgres

import (
	"net/url"
	"strings"

	"github.com/idem-go/idem/stores/internal/tlsurl"
)

// forClients lists the parameters about TLS that only lib/pq and pgx read. The server refuses those that a client lacks.
var forClients = []string{
	"sslpassword", "sslsni", "sslinline", "sslnegotiation", "sslcompression", "ssl_min_protocol_version", "ssl_max_protocol_version",
}

// cutTLS returns the parameters about TLS in the spelling of libpq, and the address without them. The clients negotiate
// TLS themselves, because they also read the environment and the user's files.
func cutTLS(address string) (settings, string, error) {
	kept := forClients
	if _, query, _ := strings.Cut(address, "?"); isRegisteredMode(query) {
		kept = append([]string{"sslmode"}, forClients...)
	}
	t, rest, err := tlsurl.Parse(address, kept...)
	if err != nil {
		return nil, "", err
	}

	check := t.CheckOr(tlsurl.IfNamedCA)
	s := settings{"sslmode": modeOf(t, check), "sslcert": t.Certificate, "sslkey": t.Key}
	if t.Use == tlsurl.Off {
		return s, rest, nil
	}
	if check != tlsurl.None {
		s["sslrootcert"] = t.CA
	}

	// lib/pq ignores a file that is missing, and then checks nothing.
	if ca := s["sslrootcert"]; ca != "" && ca != tlsurl.SystemCA {
		_, err = tlsurl.Read("the CA", ca)
	}
	return s, rest, err
}

// isRegisteredMode reports whether sslmode names a configuration that the program has registered with lib/pq.
func isRegisteredMode(query string) bool {
	parameters, _ := url.ParseQuery(query)
	return strings.HasPrefix(parameters.Get("sslmode"), "pqgo-")
}

// modeOf returns the sslmode, or "" if the environment decides.
func modeOf(t tlsurl.Settings, check tlsurl.Check) string {
	switch {
	case t.Use == tlsurl.Off:
		return "disable"
	case check == tlsurl.Full:
		return "verify-full"
	case t.Use == tlsurl.Preferred:
		return "prefer"
	case t.Use == 0:
		return ""
	case check == tlsurl.Chain:
		return "verify-ca"
	}
	return "require"
}
