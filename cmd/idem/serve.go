package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/cmd/idem/internal/gateway"
	"github.com/idem-go/idem/cmd/idem/internal/stores"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/syntax"
	"github.com/idem-go/idem/transports/idemhttp"
)

func serveCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "serve",
		Short: "Make an HTTP service safe to retry",
		Long: `serve runs a reverse proxy that adds Idempotency-Key support to an HTTP service, so that clients can safely retry
requests. See docs/how-to/run-the-gateway.md.`,
		Example: "  idem serve --upstream http://127.0.0.1:9000",
		Args:    requireNoArgs,
	}
	var c gateway.Config
	file := addServeFlags(cmd.Flags(), &c)
	cmd.RunE = wrapInActionError(func(cmd *cobra.Command, _ []string) error {
		c, err := fillUnsetConfig(c, *file)
		if err != nil {
			return err
		}
		return serve(cmd.Context(), c, cmd.ErrOrStderr())
	})
	return cmd
}

// serve runs a gateway until ctx ends.
func serve(ctx context.Context, c gateway.Config, stderr io.Writer) error {
	switch c.LogFormat {
	case "", "text":
		return runGateway(ctx, c, slog.New(slog.NewTextHandler(stderr, nil)))
	case "json":
		logger := slog.New(slog.NewJSONHandler(stderr, &slog.HandlerOptions{ReplaceAttr: durationAsText}))
		if err := runGateway(ctx, c, logger); err != nil {
			logger.Error("the gateway has failed", "error", err)
			return errAlreadyLogged
		}
		return nil
	}
	return fmt.Errorf("there is no log format %q: use text or json", c.LogFormat)
}

// errAlreadyLogged is returned by a command that has written its error to the JSON log. The program then exits without printing
// the error, so that no line of plain text follows the lines of JSON.
var errAlreadyLogged = errors.New("the error is in the log")

// durationAsText writes a duration with its unit, instead of as a number of nanoseconds.
func durationAsText(_ []string, a slog.Attr) slog.Attr {
	if a.Value.Kind() == slog.KindDuration {
		return slog.String(a.Key, a.Value.String())
	}
	return a
}

func runGateway(ctx context.Context, c gateway.Config, logger *slog.Logger) error {
	store, closeStore, err := openGatewayStore(ctx, c, logger)
	if err != nil {
		return err
	}
	defer func() { _ = closeStore() }()
	g, err := gateway.New(c, store, logger)
	if err != nil {
		return err
	}
	if err := g.Verify(ctx); err != nil {
		return err
	}
	return g.Serve(ctx, c, logger)
}

// openGatewayStore opens the store of a gateway, and logs which one it is.
func openGatewayStore(ctx context.Context, c gateway.Config, logger *slog.Logger) (_ driver.Driver, closeStore func() error, _ error) {
	address, err := syntax.StoreAddress(cmp.Or(c.Store, gateway.DefaultStore))
	if err != nil {
		return nil, nil, err
	}
	store, err := stores.Open(ctx, address, stores.Options{
		MaxConnections: c.StoreConnections, Timeout: max(2*c.StoreTimeout, time.Second),
		AcceptLostWrites: c.AcceptLostWrites, AcceptFailover: c.AcceptFailover,
	})
	if err != nil {
		return nil, nil, errors.Join(err, syntax.CheckVariable(c.Store)) // checked only after a failure, because a password may look like a variable
	}

	if c.Store == "" && c.Strict {
		logger.Warn("no store is set, so the records are in a local file; replicas must not do that, because each has its own file, "+
			"and a retry that reaches another replica runs again; set store or "+storeEnvVar, "store", stores.Name(address))
	} else {
		logger.Info("the store is open", "store", stores.Name(address))
	}
	return store.Driver, store.Close, nil
}

// addServeFlags adds the flags that set c, and returns the path of the configuration file.
func addServeFlags(flags *pflag.FlagSet, c *gateway.Config) (file *string) {
	file = flags.String("config", "", "a YAML file with the configuration; flags override it, except the settings of its routes")
	text := func(to *string, name, otherwise, usage string) {
		flags.StringVar(to, name, "", fmt.Sprintf("%s (default %s)", usage, otherwise))
	}
	duration := func(to *time.Duration, name string, otherwise any, usage string) {
		flags.Var((*durationFlag)(to), name, fmt.Sprintf("%s (default %v)", usage, otherwise))
	}
	flags.StringVar(&c.Upstream, "upstream", "", "the address of the service, for example http://127.0.0.1:9000; required")
	text(&c.Listen, "listen", gateway.DefaultListen, "the address for clients")
	text(&c.Admin, "admin", gateway.DefaultAdmin, "the address for /healthz, /readyz and /metrics")
	flags.BoolVar(&c.Console, "console", false, "show the store's records at /console/ on the admin address, to anyone who can reach it")
	text(&c.Store, "store", "$"+storeEnvVar+", or "+gateway.DefaultStore, "the store: "+stores.Forms)
	flags.IntVar(&c.StoreConnections, "store-connections", 0,
		fmt.Sprintf("the largest number of connections to a SQL or MongoDB store (default %d)", gateway.DefaultStoreConnections))
	duration(&c.StoreTimeout, "store-timeout", gateway.DefaultStoreTimeout, "how long a request waits for the store before it gets 503")
	duration(&c.CountUnknown, "count-unknown", "off", "how often to scan the store and report its unknown outcomes at /metrics, for example 5m")
	flags.StringSliceVar(&c.TrustedProxies, "trusted-proxies", nil, "the addresses or networks of load balancers whose forwarding headers are passed on")
	flags.BoolVar(&c.NoCORS, "no-cors", false, "don't add CORS headers, because a proxy in front of the gateway adds them")
	flags.BoolVar(&c.Strict, "strict", false, "use safe defaults, and refuse to start if a protected route has no principal setting")
	flags.BoolVar(&c.AcceptLostWrites, "accept-lost-writes", false, "allow at-most-once on a store that may lose acknowledged writes in a crash")
	flags.BoolVar(&c.AcceptFailover, "accept-failover", false, "allow at-most-once on a store whose replica may take over without all writes")
	flags.BoolVar(&c.ReuseConnections, "reuse-connections", false,
		"also send at-most-once requests over idle connections; if the service closes one just then, the outcome is unknown")
	text(&c.LogFormat, "log-format", "text", "the format of the log: text or json")
	duration(&c.Timeout, "timeout", gateway.DefaultTimeout, "how long the service, or the body of a request, may send nothing before it is given up")
	duration(&c.Drain, "drain", gateway.DefaultDrain, "how long running requests may take to finish when the gateway stops")
	text(&c.Policy.Guarantee, "guarantee", "at-least-once", "the guarantee: at-least-once or at-most-once")
	text(&c.Policy.Key, "key", "required", "required, optional (requests without a key are not protected) or ignored (no request is protected)")
	text(&c.Policy.KeyFrom, "key-from", "nowhere", "where else to look for the key: "+gateway.KeySources)
	text(&c.Policy.Webhook, "webhook", "none", "receive webhooks, whose ID is at "+gateway.KeySources)
	text(&c.Policy.Compare, "compare", "request", "what must be equal in a duplicate: request, content (query and body) or nothing")
	text(&c.Policy.Scope, "scope", "each method and path has its own keys", "the name under which all routes share their keys")
	text(&c.Policy.KeyHost, "key-host", "the host of the request", "the host under which keys are stored")
	flags.IntSliceVar(&c.Policy.NoEffect, "no-effect", nil, "the statuses that mean the service rejected a request without any effect (default 401)")
	text(&c.Policy.Principal, "principal", "none, with a warning",
		"the header that says who has sent a request, or none if all callers share their keys")
	duration(&c.Policy.Lease, "lease", idem.DefaultLeaseTTL, "how long the key of a request stays locked if the gateway dies")
	flags.Var(&c.Policy.Retention, "retention",
		fmt.Sprintf("how long responses are replayed, or forever (default %v; at-most-once: forever)", idem.DefaultRetention))
	duration(&c.Policy.Wait.Duration, "wait", "not at all", "how long a duplicate waits for the response to the first request")
	flags.Var(&c.Policy.MaxBody, "max-body", fmt.Sprintf("the longest request body, in bytes or as in 8MiB (default %d)", idemhttp.DefaultMaxBody))
	flags.Var(&c.Policy.MaxResponse, "max-response",
		fmt.Sprintf("the longest response body that is stored, in bytes or as in 2MB (default %d)", idemhttp.DefaultMaxResponse))
	return file
}

// durationFlag is a flag for a duration that may be given in days.
type durationFlag time.Duration

// Set implements [pflag.Value].
func (f *durationFlag) Set(text string) error {
	d, err := syntax.Duration(text)
	*f = durationFlag(d)
	return err
}

// String implements [pflag.Value]. It is empty for 0, so that the help shows no second default.
func (f *durationFlag) String() string {
	if *f == 0 {
		return ""
	}
	return time.Duration(*f).String()
}

// Type implements [pflag.Value].
func (*durationFlag) Type() string { return "duration" }

// fillUnsetConfig adds the settings that the flags leave out. It takes them from the file, then from
// the environment, and then from the defaults.
func fillUnsetConfig(c gateway.Config, path string) (gateway.Config, error) {
	c = c.Tidy()
	if path != "" {
		file, err := readLimitedFile(path)
		if err != nil {
			return c, err
		}
		fromFile, err := gateway.Parse(file)
		if err != nil {
			return c, fmt.Errorf("%s: %w", path, err)
		}
		c = c.Or(fromFile)
	}
	if c.Upstream == "" {
		return c, errors.New("the upstream is missing: give the address of the service, for example --upstream http://127.0.0.1:9000")
	}
	c.Store = cmp.Or(c.Store, os.Getenv(storeEnvVar))
	return c.WithDefaults(), nil
}
