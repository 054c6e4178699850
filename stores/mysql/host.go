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
// program has registered with the client, that parameter stays in the address.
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

// hostConnector opens connections to one server.
type hostConnector struct {
	network           string
	newConnector      func() (driver.Connector, error)
	plaintextFallback driver.Connector // is tried if TLS fails; nil unless the URL says nothing about TLS
}

func newHostConnector(config *mysql.Config, security tlsurl.Settings) (*hostConnector, error) {
	h := &hostConnector{network: config.Net}
	useContextDialer(config)
	unsaid := security.Use == 0 && !security.Wanted()

	var err error
	switch {
	case config.TLSConfig != "", security.Use == tlsurl.Off, unsaid && h.network == "unix":
	case unsaid:
		h.plaintextFallback, err = mysql.NewConnector(config)
		config.TLSConfig = "preferred"
	case security == tlsurl.Settings{Use: tlsurl.Preferred, Check: tlsurl.IfNamedCA}:
		config.TLSConfig = "preferred"
	default:
		connector, err := newTLSConnector(config, security)
		h.newConnector = func() (driver.Connector, error) { return connector, nil }
		return h, err
	}

	// With "preferred", older clients modify the connector when they meet a server without TLS, so each connection gets a new connector.
	h.newConnector = func() (driver.Connector, error) { return mysql.NewConnector(config) }
	return h, err
}

// newTLSConnector returns a connector that insists on TLS. Older clients take the settings only by a registered name.
func newTLSConnector(config *mysql.Config, security tlsurl.Settings) (driver.Connector, error) {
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

func (h *hostConnector) connect(ctx context.Context, dial sockets.DialFunc) (driver.Conn, error) {
	connector, err := h.newConnector()
	if err != nil {
		return nil, err
	}

	var opened net.Conn
	ctx = context.WithValue(ctx, dialFuncContextKey{}, mysql.DialContextFunc(func(ctx context.Context, address string) (conn net.Conn, err error) {
		opened, err = dial(ctx, h.network, address)
		return opened, err
	}))
	conn, err := connector.Connect(ctx)
	if err == nil || h.plaintextFallback == nil || opened == nil || sockets.IsSilent(opened) || ctx.Err() != nil {
		return conn, err
	}

	// Old servers offer only versions of TLS that Go refuses.
	if _, answered := errs.As[*mysql.MySQLError](err); answered {
		return nil, err
	}
	_ = opened.Close()
	return h.plaintextFallback.Connect(ctx)
}

// useContextDialer makes the client call dialFromContext. How the client authenticates depends on whether the network is named "unix",
// so that name is kept. An older client, which lacks the field DialFunc, therefore opens Unix sockets itself.
func useContextDialer(config *mysql.Config) {
	if config.Net != "unix" {
		config.Net = customNetworkName
		return
	}
	dial := reflect.ValueOf(func(ctx context.Context, _, address string) (net.Conn, error) { return dialFromContext(ctx, address) })
	if field := reflect.ValueOf(config).Elem().FieldByName("DialFunc"); field.IsValid() && field.Type() == dial.Type() {
		field.Set(dial)
	}
}

// customNetworkName is the name under which the client finds dialFromContext. Older clients have no other way to choose a dialer.
const customNetworkName = "idem"

type dialFuncContextKey struct{}

// dialFromContext calls the function that [hostConnector.connect] has put into the context.
func dialFromContext(ctx context.Context, address string) (net.Conn, error) {
	dial, ok := ctx.Value(dialFuncContextKey{}).(mysql.DialContextFunc)
	if !ok {
		return nil, errors.New("network " + customNetworkName + " is reserved for stores that idem opens")
	}
	return dial(ctx, address)
}
