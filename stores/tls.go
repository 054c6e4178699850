package stores

import (
	"crypto/tls"

	"github.com/idem-go/idem/stores/internal/tlsurl"
)

// TLS returns the configuration that the parameters of the URL ask for, and the URL without them. An [Opener] calls it, so
// that every store understands the spellings that the package documentation lists. The configuration is nil if the parameters do
// not ask for TLS. Its ServerName is empty.
//
// TLS returns an error if a file cannot be read, or if it does not understand a parameter about TLS. It leaves the
// parameters that forClient names in the URL, whatever their letter case.
func (u URL) TLS(forClient ...string) (*tls.Config, URL, error) {
	settings, rest, err := tlsurl.Parse(u.Address, forClient...)
	if err != nil {
		return nil, URL{}, err
	}
	u.Address = rest
	if !settings.Wanted() {
		return nil, u, nil
	}

	config, err := settings.Config()
	return config, u, err
}
