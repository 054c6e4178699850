package mysql

import (
	"context"
	"crypto/rand"
	"database/sql/driver"
	"errors"
	"net"
	"net/url"
	"reflect"
	"strings"

	"github.com/go-sql-driver/mysql"

	"github.com/idem-go/idem/internal/errs"
	"github.com/idem-go/idem/internal/sockets"
	"github.com/idem-go/idem/stores/internal/tlsurl"
)

// cutTLS returns what the address says about TLS, and the rest of it. If the parameter tls names a configuration that the
// program has registered with the client, it stays in the address.
func cutTLS(address string) (tlsurl.Settings, string, error) {
	security, rest, err := tlsurl.Parse(address)
	if err == nil {
		return security, rest, nil
	}
	_, query, _ := strings.Cut(address, "?")
	parameters, _ := url.ParseQuery(query)
	if _, unknown := mysql.ParseDSN("/?tls=" + url.QueryEscape(parameters.Get("tls"))); unknown == nil {
		return tlsurl.Parse(address, "tls")
	}
	return security, "", err
}

// host opens connections to one server.
type host struct {
	network   string
	connector func() (driver.Connector, error)
	plain     driver.Connector // is tried if TLS fails; nil unless the URL says nothing about TLS
}

func newHost(config *mysql.Config, security tlsurl.Settings) (*host, error) {
	h := &host{network: config.Net}
	dialOwnSockets(config)
	unsaid := security.Use == 0 && !security.Wanted()

	var err error
	switch {
	case config.TLSConfig != "", security.Use == tlsurl.Off, unsaid && h.network == "unix":
	case unsaid:
		h.plain, err = mysql.NewConnector(config)
		config.TLSConfig = "preferred"
	case security == tlsurl.Settings{Use: tlsurl.Preferred, Check: tlsurl.IfNamedCA}:
		config.TLSConfig = "preferred"
	default:
		connector, err := encrypting(config, security)
		h.connector = func() (driver.Connector, error) { return connector, nil }
		return h, err
	}

	// With "preferred", older clients change the connector when they meet a server without TLS.
	h.connector = func() (driver.Connector, error) { return mysql.NewConnector(config) }
	return h, err
}

// encrypting returns a connector that insists on TLS. Older clients take the settings only by a registered name.
func encrypting(config *mysql.Config, security tlsurl.Settings) (driver.Connector, error) {
	settings, err := security.Config()
	if err != nil {
		return nil, err
	}
	settings.ServerName, _, _ = net.SplitHostPort(config.Addr) // a socket in the file system has no name

	config.TLSConfig = "idem-" + rand.Text()
	if err := mysql.RegisterTLSConfig(config.TLSConfig, settings); err != nil {
		return nil, err
	}
	defer mysql.DeregisterTLSConfig(config.TLSConfig)
	return mysql.NewConnector(config)
}

func (h *host) connect(ctx context.Context, dial sockets.DialFunc) (driver.Conn, error) {
	connector, err := h.connector()
	if err != nil {
		return nil, err
	}

	var opened net.Conn
	ctx = context.WithValue(ctx, dialKey{}, mysql.DialContextFunc(func(ctx context.Context, address string) (conn net.Conn, err error) {
		opened, err = dial(ctx, h.network, address)
		return opened, err
	}))
	conn, err := connector.Connect(ctx)
	if err == nil || h.plain == nil || opened == nil || sockets.IsSilent(opened) || ctx.Err() != nil {
		return conn, err
	}

	// Old servers offer only versions of TLS that Go refuses.
	if _, answered := errs.As[*mysql.MySQLError](err); answered {
		return nil, err
	}
	_ = opened.Close()
	return h.plain.Connect(ctx)
}

// dialOwnSockets makes the client call dialOwn. The way in which it logs in depends on the network's name being "unix". So an
// older client, which lacks the field DialFunc, opens such a socket itself.
func dialOwnSockets(config *mysql.Config) {
	if config.Net != "unix" {
		config.Net = ownNetwork
		return
	}
	dial := reflect.ValueOf(func(ctx context.Context, _, address string) (net.Conn, error) { return dialOwn(ctx, address) })
	if field := reflect.ValueOf(config).Elem().FieldByName("DialFunc"); field.IsValid() && field.Type() == dial.Type() {
		field.Set(dial)
	}
}

// ownNetwork is the name under which the client finds dialOwn. Older clients have no other way to choose a dialer.
const ownNetwork = "idem"

type dialKey struct{}

// dialOwn calls the function that [host.connect] has put into the context.
func dialOwn(ctx context.Context, address string) (net.Conn, error) {
	dial, ok := ctx.Value(dialKey{}).(mysql.DialContextFunc)
	if !ok {
		return nil, errors.New("the network " + ownNetwork + " is only for stores that idem opens")
	}
	return dial(ctx, address)
}
