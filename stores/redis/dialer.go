package redis

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"slices"
	"time"

	"github.com/redis/rueidis"

	"github.com/idem-go/idem/internal/driverkit/sockets"
	"github.com/idem-go/idem/stores/internal/tlsurl"
)

// dialer connects to servers and sentinels. It leaves response timeouts to rueidis.
type dialer struct {
	network     string
	timeout     time.Duration // applies separately to dialing and to the TLS handshake
	tlsSettings tlsurl.Settings
	hosts       []string // the hosts that the URL names
	sockets     sockets.Set
}

func newDialer(scheme string, options rueidis.ClientOption, tlsSettings tlsurl.Settings) (*dialer, error) {
	d := &dialer{network: "tcp", timeout: cmp.Or(options.Dialer.Timeout, rueidis.DefaultDialTimeout), tlsSettings: tlsSettings}
	if scheme == "unix" {
		d.network = "unix"
	}
	for _, address := range options.InitAddress {
		host, _, _ := net.SplitHostPort(address)
		d.hosts = append(d.hosts, host)
	}

	if !tlsSettings.Wanted() {
		return d, nil
	}
	_, err := tlsSettings.Config() // reports a missing file before anything is sent
	return d, err
}

// dial is a [rueidis.ClientOption.DialCtxFn].
func (d *dialer) dial(ctx context.Context, address string, _ *net.Dialer, _ *tls.Config) (net.Conn, error) {
	if !d.tlsSettings.Wanted() {
		return d.sockets.Dial(ctx, d.network, address, d.timeout)
	}
	config, err := d.tlsConfigFor(address)
	if err != nil {
		return nil, err
	}
	conn, err := d.sockets.Dial(ctx, d.network, address, d.timeout)
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(ctx, d.timeout)
	defer cancel()
	encrypted := tls.Client(conn, config)
	if err := encrypted.HandshakeContext(ctx); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return encrypted, nil
}

// tlsConfigFor returns TLS settings that accept a certificate for either the server's address or
// any host in the URL. Clusters and sentinels often identify servers by IP address, while the
// certificates carry a hostname from the URL.
func (d *dialer) tlsConfigFor(address string) (*tls.Config, error) {
	host, _, _ := net.SplitHostPort(address)
	config, err := d.tlsSettings.Config(append([]string{host}, d.hosts...)...)
	if err != nil {
		return nil, err
	}

	config.ServerName = d.hosts[0]
	if slices.Contains(d.hosts, host) {
		config.ServerName = host
	}
	return config, nil
}
