package idemmcp

import (
	"errors"
	"log/slog"
	"strings"

	"github.com/modelcontextprotocol/go-sdk/mcp"
)

// DefaultKeyArgument is the argument that contains the key; see [WithKeyArgument].
const DefaultKeyArgument = "idempotency_key"

// Option configures a tool.
type Option interface{ apply(c *config) error }

type optionFunc func(*config) error

func (f optionFunc) apply(c *config) error { return f(c) }

type config struct {
	keyArgument       string
	comparedArguments []string
	principal         func(*mcp.CallToolRequest) (string, error)
	sharedKeys        bool
	statusTool        string
	logger            *slog.Logger
}

func newConfig(opts []Option) (config, error) {
	c := config{keyArgument: DefaultKeyArgument, logger: slog.Default()}
	for _, o := range opts {
		if o == nil {
			return c, errors.New("an option must not be nil")
		}
		if err := o.apply(&c); err != nil {
			return c, err
		}
	}
	return c, nil
}

// WithKeyArgument sets which argument of the tool contains the key. Use it if an argument already
// identifies the request, such as the number of an invoice, or if the tool already has an argument
// for keys under another name. The type of the argument must be string. If the argument has no
// description, it gets one that tells the model to make up a key. So if the model must send an
// existing value, such as an invoice number, write a description yourself. Default:
// [DefaultKeyArgument].
func WithKeyArgument(name string) Option {
	return optionFunc(func(c *config) error {
		if strings.TrimSpace(name) == "" {
			return errors.New("WithKeyArgument: the name is blank: use the name of an argument")
		}
		c.keyArgument = name
		return nil
	})
}

// WithComparedArguments sets which arguments must be the same in a duplicate as in the first
// call. Leave out arguments that a model may word differently when it repeats a call, such as a
// comment. A name can be a path into an object, such as "file.file_id". Default: all arguments.
func WithComparedArguments(names ...string) Option {
	return optionFunc(func(c *config) error {
		if len(names) == 0 {
			return errors.New("WithComparedArguments: name an argument, or leave the option out")
		}
		c.comparedArguments = names
		return nil
	})
}

// WithPrincipal sets a function that identifies the caller, for example a user or a customer. Each
// principal has its own keys. If the function returns an error or "", the call is rejected. Do not
// use the ID of a session: a client that connects again gets a new session, and its retry would run
// the handler again.
//
// Default: the UserID of the request's token (see auth.RequireBearerToken of the SDK). With an
// operation from [idem.New], a call over HTTP without a UserID is rejected. With an operation from
// [idem.NewOperation] without [idem.Strict], such callers share their keys, and a warning is logged.
func WithPrincipal(f func(*mcp.CallToolRequest) (string, error)) Option {
	return optionFunc(func(c *config) error {
		if f == nil {
			return nilArgumentError("WithPrincipal")
		}
		c.principal = f
		return nil
	})
}

// WithoutPrincipal says that all callers of the tool share their keys. Default: see
// [WithPrincipal].
func WithoutPrincipal() Option {
	return optionFunc(func(c *config) error { c.sharedKeys = true; return nil })
}

// WithStatusTool names a tool that reports whether a request had its effect, for example
// payment_status. If the outcome of a call is unknown, the answer tells the model to call that
// tool before it tries again. Default: the answer does not name a tool.
func WithStatusTool(name string) Option {
	return optionFunc(func(c *config) error {
		if strings.TrimSpace(name) == "" {
			return errors.New("WithStatusTool: the name is blank: use the name of a tool, or leave the option out")
		}
		c.statusTool = name
		return nil
	})
}

// WithLogger sets the logger for failures whose cause is not sent to clients. Default:
// [slog.Default].
func WithLogger(l *slog.Logger) Option {
	return optionFunc(func(c *config) error {
		if l == nil {
			return nilArgumentError("WithLogger")
		}
		c.logger = l
		return nil
	})
}

func nilArgumentError(option string) error {
	return errors.New(option + ": the argument must not be nil")
}
