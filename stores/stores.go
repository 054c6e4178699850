// Package stores opens stores by their URLs. A program imports the package of each kind of store that it may use:
//
//	import _ "github.com/idem-go/idem/stores/postgres"
//
// The packages memory, sqlite, postgres, mysql and redis describe their URLs. So does drivers/mongo/mongourl, in the
// module of the MongoDB driver. Other drivers call [Register].
//
// # Connections that hang
//
// SQL connections are replaced after 5 minutes, and closing a store does not wait for a server that hangs.
//
// A SQL store also notices dead connections under the program's own queries. A query may run, or wait for a lock, for
// as long as its context allows. If it has had no response for 10 seconds on PostgreSQL, or for [Options.Timeout] on
// MySQL, the store lists the server's running queries on another connection. It then closes the socket, without a
// cancel request, in only two cases: the server is running no query at all for this database user, or it has not
// responded to anything for Options.Timeout. MySQL is checked later because its client closes the socket anyway when a
// context ends.
//
// If a PostgreSQL URL has channel_binding=require, require_auth or sslpassword, the store uses pgx instead of lib/pq.
// It then does not check the program's own queries, and only their contexts end them.
//
// # TLS
//
// All stores understand the parameters sslmode, sslrootcert, sslcert and sslkey of libpq, and the spellings of other
// clients. Letter case, "-" and "_" make no difference, so ssl-mode is sslmode. These are the most common ones:
//
//   - sslmode=verify-full: also VERIFY_IDENTITY, sslaccept=strict and ssl={"rejectUnauthorized":true}. So are ssl=true
//     and tls=true, except on PostgreSQL, where they only mean sslmode=require.
//   - sslmode=verify-ca: also ssl_check_hostname=false or tlsAllowInvalidHostnames=true, in a URL that would otherwise
//     check the certificate and the name. These two do not turn on TLS.
//   - sslmode=require: also tls=skip-verify. Together with another parameter that asks for TLS, also skip_verify=true
//     and ssl_cert_reqs=none.
//   - sslmode=disable: also ssl=false and tls=false.
//   - sslrootcert: also ssl-ca, ssl_ca_certs and tlsCAFile.
//   - sslcert and sslkey: also ssl_certfile and ssl_keyfile, and tlsCertificateKeyFile.
//
// If two parameters disagree, the stricter one counts. The exception is a parameter that only turns off the check of
// the name, such as ssl_check_hostname=false: it applies even with sslmode=verify-full.
//
// For PostgreSQL, sslinline=true means that sslrootcert, sslcert and sslkey all contain PEM data instead of file names.
package stores

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/idem-go/idem/driver"
)

// The defaults of [Options].
const (
	DefaultMaxConnections = 20
	DefaultTimeout        = time.Minute
)

// Options are the settings that all kinds of stores have. The zero value is valid.
type Options struct {
	// Existing leaves the store as it is: no file or table is created or upgraded.
	Existing bool
	// MaxConnections bounds the pool, if the store has one. Default: [DefaultMaxConnections].
	MaxConnections int
	// Timeout is how long a statement waits if a SQL server does not respond at all. It does not end a statement while the
	// server reports that any statement of the same database user is running. Default: [DefaultTimeout].
	Timeout time.Duration
	// AcceptLostWrites allows AtMostOnce although the store may lose acknowledged writes after a crash.
	AcceptLostWrites bool
	// AcceptFailover allows AtMostOnce although a replica that lacks writes may become the primary.
	AcceptFailover bool
}

// Store is an open store.
type Store struct {
	Driver driver.Driver
	Close  func() error // closes the connections, even if they hang; an [Opener] may leave it nil
}

// Opener opens one kind of store. The defaults of o are filled in. If the Opener fails, it must leave nothing open.
type Opener func(ctx context.Context, u URL, o Options) (Store, error)

// ErrUnknownScheme means that no [Opener] is registered for a URL.
var ErrUnknownScheme = errors.New("unknown kind of store")

var registry = struct {
	mu      sync.Mutex
	openers map[string]Opener
}{openers: map[string]Opener{}}

// Register makes [Open] use open for URLs with the scheme. Call it in an init function. It panics if the scheme is
// invalid or registered already, or if open is nil.
func Register(scheme string, open Opener) {
	registry.mu.Lock()
	defer registry.mu.Unlock()

	scheme = strings.ToLower(scheme)
	switch {
	case open == nil || !validSchemePattern.MatchString(scheme):
		panic(fmt.Sprintf("stores: Register(%q) needs a scheme such as \"redis\", and an opener", scheme))
	case registry.openers[scheme] != nil:
		panic(fmt.Sprintf("stores: the scheme %q is registered twice", scheme))
	}
	registry.openers[scheme] = open
}

// Open opens the store at an address that [Parse] accepts. The caller closes the store. Errors do not contain the password,
// even if those of the opener do.
func Open(ctx context.Context, address string, o Options) (Store, error) {
	if o.MaxConnections < 0 || o.Timeout < 0 {
		return Store{}, errors.New("the number of connections and the timeout of a store must not be negative")
	}
	o.MaxConnections = cmp.Or(o.MaxConnections, DefaultMaxConnections)
	o.Timeout = cmp.Or(o.Timeout, DefaultTimeout)

	u, err := Parse(address)
	if err != nil {
		return Store{}, err
	}
	open, err := openerForScheme(u.Scheme)
	if err != nil {
		return Store{}, err
	}

	store, err := open(ctx, u, o)
	if err != nil {
		return Store{}, u.redact(err)
	}
	if store.Close == nil {
		store.Close = func() error { return nil }
	}
	return store, nil
}

func openerForScheme(scheme string) (Opener, error) {
	registry.mu.Lock()
	defer registry.mu.Unlock()

	if open := registry.openers[scheme]; open != nil {
		return open, nil
	}
	return nil, fmt.Errorf("%w %q: this program has only %q; import the package %s",
		ErrUnknownScheme, scheme, slices.Sorted(maps.Keys(registry.openers)), importPathForScheme(scheme))
}

// importPathForScheme names the package that registers a scheme.
func importPathForScheme(scheme string) string {
	const module = "github.com/idem-go/idem/"

	switch scheme {
	case "memory":
		return module + "stores/memory"
	case "sqlite", "sqlite3":
		return module + "stores/sqlite"
	case "postgres", "postgresql":
		return module + "stores/postgres"
	case "mysql", "mariadb":
		return module + "stores/mysql"
	case "redis", "rediss", "valkey", "valkeys", "unix":
		return module + "stores/redis"
	case "mongodb", "mongodb+srv":
		return module + "drivers/mongo/mongourl"
	default:
		return "that registers it, such as " + module + "stores/postgres"
	}
}
