package rpc

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/idem-go/idem/internal/call"
	"github.com/idem-go/idem/internal/driverkit/enlist"
)

// Procedures selects the calls to which a Connect client adds a key. The zero value isn't valid.
type Procedures struct {
	all   bool
	names []string
}

// ForAllProcedures selects every unary procedure.
func ForAllProcedures() Procedures { return Procedures{all: true} }

// ForProcedures selects the named procedures.
func ForProcedures(names []string) Procedures { return Procedures{names: slices.Clone(names)} }

// check refuses a name that no call can have, because its calls would silently lack keys.
func (p Procedures) check() error {
	if !p.all && len(p.names) == 0 {
		return errors.New("no procedures given; list those that the server protects in ForProcedures, or pass ForAllProcedures")
	}
	for _, name := range p.names {
		switch d := findMethod(name); {
		case d == nil:
			return fmt.Errorf("ForProcedures(%q): unknown procedure; import the generated package and use its /package.Service/Method constant", name)
		case d.IsStreamingClient() || d.IsStreamingServer():
			return fmt.Errorf("ForProcedures(%q): streaming procedures are not supported; list only unary ones", name)
		}
	}
	return nil
}

// ClientKeys chooses the keys of a Connect client's calls.
type ClientKeys struct {
	Header string

	procedures Procedures
}

// NewClientKeys validates a Connect client's settings. pkg is the public package's name.
func NewClientKeys(pkg string, procedures Procedures, opts []ClientOption) (ClientKeys, error) {
	if err := procedures.check(); err != nil {
		return ClientKeys{}, ConfigError(pkg, err)
	}
	header, err := ClientKeyEntry(pkg, opts)
	return ClientKeys{Header: header, procedures: procedures}, err
}

// For returns the key to add to a call that has none, or "" if it must go without. net/http resends a
// request that has a key, which only a protected procedure can tolerate.
func (k ClientKeys) For(ctx context.Context, procedure string) (string, error) {
	if k.procedures.all || slices.Contains(k.procedures.names, procedure) || call.HasPurpose(ctx) {
		return enlist.OutgoingKey(ctx)
	}
	return "", nil
}
