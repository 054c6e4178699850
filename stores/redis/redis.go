// Package redis registers redis://USER:PASSWORD@HOST:PORT/NUMBER, rediss://…, valkey://…,
// valkeys://…, and unix:///PATH URLs with package stores. They accept the parameters of
// [rueidis.ParseURL], such as addr for cluster nodes and master_set for Sentinel. As in redis-cli,
// redis://PASSWORD@HOST specifies a password without a user.
//
// You can also list several comma-separated hosts. TLS applies to sentinels too, and the
// sentinel_username and sentinel_password parameters set their credentials.
package redis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"github.com/redis/rueidis"

	idemredis "github.com/idem-go/idem/drivers/redis"
	"github.com/idem-go/idem/internal/base/wait"
	"github.com/idem-go/idem/stores"
	"github.com/idem-go/idem/stores/internal/tlsurl"
)

//nolint:gochecknoinits // a program imports the package for this
func init() {
	for _, scheme := range []string{"redis", "rediss", "valkey", "valkeys", "unix"} {
		stores.Register(scheme, open)
	}
}

func open(_ context.Context, u stores.URL, o stores.Options) (stores.Store, error) {
	tlsSettings, address, err := tlsurl.Parse(u.Address)
	if err != nil {
		return stores.Store{}, err
	}
	if u.Scheme == "rediss" || u.Scheme == "valkeys" {
		tlsSettings.Use = tlsurl.Required
	}
	options, err := parseClientOptions(address)
	if err != nil {
		return stores.Store{}, errors.New("invalid store URL; use redis://USER:PASSWORD@HOST:PORT/NUMBER")
	}
	d, err := newDialer(u.Scheme, options, tlsSettings)
	if err != nil {
		return stores.Store{}, err
	}
	options.DialCtxFn = d.dial

	client, err := connectWithAuthFallback(options)
	if err != nil {
		return stores.Store{}, errors.Join(fmt.Errorf("cannot connect to the store: %w", err), d.sockets.Close(func() error { return nil }))
	}
	closeAll := func() error {
		return d.sockets.Close(func() error {
			client.Close()
			return nil
		})
	}

	opts := []idemredis.Option{idemredis.WithPrefix(cmp.Or(u.Name, idemredis.DefaultPrefix))}
	if o.AcceptLostWrites {
		opts = append(opts, idemredis.WithAcceptedRisk(idemredis.RiskLostWrites))
	}
	if o.AcceptFailover {
		opts = append(opts, idemredis.WithAcceptedRisk(idemredis.RiskFailover))
	}
	store, err := idemredis.New(client, opts...)
	if err != nil {
		return stores.Store{}, errors.Join(err, closeAll())
	}
	return stores.Store{Driver: store, Close: closeAll}, nil
}

// multiHostURL extracts any hosts after the first, because net/url rejects them.
var multiHostURL = regexp.MustCompile(`(?s)^(\w+://(?:[^/?]*@)?[^/?,@]*),([^/?@]*)([/?].*)?$`)

func parseClientOptions(address string) (rueidis.ClientOption, error) {
	var others []string
	if part := multiHostURL.FindStringSubmatch(address); part != nil {
		address = part[1] + part[3]
		others = strings.Split(part[2], ",")
	}
	u, err := url.Parse(address)
	if err != nil || u.Opaque != "" {
		return rueidis.ClientOption{}, errors.New("the address is not a valid Redis URL")
	}
	u.Scheme = strings.Replace(u.Scheme, "valkey", "redis", 1)
	u.Path = strings.TrimSuffix(u.Path, "/")

	parameters := u.Query()
	for _, name := range []string{"dial_timeout", "write_timeout"} { // go-redis reads a plain number as seconds
		if seconds, err := strconv.Atoi(parameters.Get(name)); err == nil {
			parameters.Set(name, strconv.Itoa(max(seconds, 0))+"s")
		}
	}
	for _, host := range others {
		if _, _, err := net.SplitHostPort(host); err != nil {
			host += ":6379"
		}
		parameters.Add("addr", host)
	}
	u.RawQuery = parameters.Encode()

	options, err := rueidis.ParseURL(u.String())
	options.Password = cmp.Or(options.Password, parameters.Get("password"))
	options.Sentinel.MasterSet = cmp.Or(options.Sentinel.MasterSet, parameters.Get("master_name"))
	options.Sentinel.Username = parameters.Get("sentinel_username")
	options.Sentinel.Password = parameters.Get("sentinel_password")
	options.ConnWriteTimeout = cmp.Or(options.ConnWriteTimeout, wait.ReplyTimeout) // the limit for each reply
	// The store does not use the cache, which needs RESP3 and CLIENT TRACKING.
	options.DisableCache = true
	return options, err
}

// connectWithAuthFallback handles URLs with a single word before the @, which redis-cli reads as a
// password but the Go clients read as a user name. It tries the word as a password first, and then
// as a user name if the server rejects it.
func connectWithAuthFallback(options rueidis.ClientOption) (rueidis.Client, error) {
	if options.Username != "" && options.Password == "" {
		asPassword := options
		asPassword.Username, asPassword.Password = "", options.Username
		if client, err := connect(asPassword); !isErrorReply(err) {
			return client, err
		}
	}
	return connect(options)
}

// connect returns a cluster client, falling back to a single-server client if the server rejects
// the CLUSTER command.
func connect(options rueidis.ClientOption) (rueidis.Client, error) {
	client, err := rueidis.NewClient(options)
	if isErrorReply(err) && len(options.InitAddress) == 1 && strings.Contains(strings.ToLower(err.Error()), "cluster") {
		options.ForceSingleClient = true
		return rueidis.NewClient(options)
	}
	return client, err
}

func isErrorReply(err error) bool {
	_, ok := errors.AsType[*rueidis.RedisError](err)
	return ok
}
