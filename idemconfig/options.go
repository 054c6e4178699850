package idemconfig

import (
	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
)

// Option gives [Open] something that a file cannot describe.
type Option func(*builder)

// WithStore lets the configuration use a store that the program has opened, for example on its own pool, by writing
// its name instead of a URL. The program closes that store.
func WithStore(name string, store driver.Driver) Option {
	return func(b *builder) { b.drivers[name] = store }
}

// WithOptions adds options to all operations, such as a logger. The configuration takes precedence.
func WithOptions(opts ...idem.OperationOption) Option {
	return func(b *builder) { b.commonOptions = append(b.commonOptions, opts...) }
}

// WithOperation makes [Open] fail unless the configuration has the alias, and adds options to that operation, such as
// a classifier. The configuration takes precedence.
func WithOperation(alias idem.Alias, opts ...idem.OperationOption) Option {
	return func(b *builder) { b.optionsByAlias[string(alias)] = append(b.optionsByAlias[string(alias)], opts...) }
}
