package idem

import (
	"context"
	"errors"
	"log/slog"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/bridge"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/firstformat"
	"github.com/idem-go/idem/internal/identity"
)

// WithFirstFormat sets whether calls look for records of the first format, which kept the keys of
// wrapped functions and HTTP routes in other scopes; see docs/upgrading.md. Looking costs a
// read for each such call. Pass false when those records have expired, and for a function that was
// added later: the first format did not store the names of functions, so the new function would get
// the outcomes of the old ones. idem logs when a function uses such a record. Default: the SQL and
// Redis stores find out whether they were used with that format; with other drivers, and behind a
// wrapper without Unwrap, false.
//
// A SQL store knows it from its table, in which owner is then the last column. So pass true if you
// copy the rows into a new table.
//
// A Redis store searches its keys once, a thousand with each call, and notes the answer under its
// prefix and "first-format". Until it has the answer, calls make the extra read, and the bytes of a
// record decide. If they cannot, the call returns [ErrStore] and does not run. Without the permission
// SCAN the search never ends, so pass false to save the read.
//
// [Operation.Inspect], Resolve and Forget find these records with today's options. For an HTTP route
// with wildcards, pass its pattern as the path of idemhttp.KeyOptions. For Watermill, pass the key
// without the handler's name.
//
// # Rare cases
//
// idem recognises a record of the first format by its missing owner. But a key that was released
// after a failure has no owner either, whichever version wrote it. So in a store that was used with
// the first format, a wrapped function may adopt the released record of an [Execute] call that has
// the same key and no scope. Give such calls a scope, or different keys.
func WithFirstFormat(look bool) Option {
	return settingOption(func(s *settings, op *Operation) error {
		if _, ok := driver.As[driver.Inspector](op.driver); look && !ok {
			return errors.New("WithFirstFormat needs a driver that implements driver.Inspector: leave the option out")
		}
		s.readFirstFormat = &look
		return nil
	})
}

// firstFormatFuncLocator finds the first-format record of a wrapped function. In that format, the function's name was not part of
// the scope.
type firstFormatFuncLocator struct {
	input bridge.FirstFormatInput // nil: the call had the same key in the first format
}

// FirstFormatAddresses implements [bridge.FirstFormatOption].
func (n firstFormatFuncLocator) FirstFormatAddresses(present identity.Address) []identity.Address {
	former := identity.Address{Key: present.Key, Scopes: present.Scopes[1:]}
	if n.input != nil {
		former.Key = n.input.FirstFormatKey(present.Key)
	}
	return []identity.Address{former}
}

// asFirstFormatInput returns the input of a wrapped function if it had another key in the first format,
// and otherwise nil.
func asFirstFormatInput[In any](in In) bridge.FirstFormatInput {
	if _, ok := any((*In)(nil)).(bridge.FirstFormatInput); !ok { // a type assertion on in would allocate
		return nil
	}
	input, _ := any(in).(bridge.FirstFormatInput)
	return input
}

// adoptFirstFormatRecord returns the record of the first format that the request has under a key other
// than present. If there is one, it adapts the call to that record.
func (c *call) adoptFirstFormatRecord(ctx context.Context, present driver.Key, r *requestIdentity) (driver.Record, bool, error) {
	if r.firstFormatLocator == nil && c.wrapInfo == nil || !c.mayHaveFirstFormatRecords(ctx) {
		return driver.Record{}, false, nil
	}
	source := r.firstFormatLocator
	if source == nil {
		source = firstFormatFuncLocator{c.wrapInfo.firstFormatInput}
	}

	address := r.address(c.key)
	record, found, err := c.findFirstFormatRecord(ctx, present, source.FirstFormatAddresses(address))
	if err != nil || !found {
		return driver.Record{}, false, err
	}
	if r.firstFormatLocator == nil {
		c.warnRecordLacksFuncName(ctx, address.Scopes[0])
	}

	settings := *c.settings
	// First-format records are recognised by their empty owner, so the owner must stay empty after a takeover.
	settings.ownerFunc = func(context.Context) string { return "" }
	c.settings = &settings
	return record, true, nil
}

// warnRecordLacksFuncName logs, once for each function, that a first-format record does not tell which function wrote it.
func (c *call) warnRecordLacksFuncName(ctx context.Context, name string) {
	if c.op.firstFormatWarnedByFunc.CompareAndSwap(name, false, true) {
		c.op.log().LogAttrs(ctx, slog.LevelWarn, "idem: a function uses a record of the first format, which does not name its function; "+
			"if this function was added later, pass WithFirstFormat(false) to it",
			slog.String("operation", string(c.op.alias)), slog.String("function", name))
	}
}

// switchToFirstFormatKey points t at the request's record of the first format, if there is one.
func (t *targetRecord) switchToFirstFormatKey(ctx context.Context, r *requestIdentity) error {
	address := r.address(t.key)
	if len(address.Scopes) == 0 || !t.mayHaveFirstFormatRecords(ctx) {
		return nil
	}
	source := r.firstFormatLocator
	if source == nil {
		source = firstFormatFuncLocator{}
	}

	record, found, err := t.findFirstFormatRecord(ctx, t.storedKey, source.FirstFormatAddresses(address))
	if found {
		_, isFunction := t.op.firstFormatWarnedByFunc.Load(address.Scopes[0])
		t.storedKey = record.Key
		t.mayBelongToOtherCall = r.firstFormatLocator == nil && !isFunction && r.expectedFence == 0
	}
	return err
}

// errAmbiguousFirstFormatRecord is the error of Forget if the first scope may be a customer, not the name of a function.
var errAmbiguousFirstFormatRecord = errors.New("the key has a record of the first format, which does not have the first scope " +
	"and may belong to another call: look at it with Inspect, and pass the result to IfUnchanged")

func (c *call) mayHaveFirstFormatRecords(ctx context.Context) bool {
	if c.settings.readFirstFormat != nil {
		return *c.settings.readFirstFormat
	}
	store, ok := driver.As[firstformat.Store](c.op.driver)
	return ok && store.MayHaveFirstFormat(ctx)
}

// findFirstFormatRecord returns the record of the first format at one of the addresses. A record under the
// present key takes precedence.
func (c *call) findFirstFormatRecord(ctx context.Context, present driver.Key, addresses []identity.Address) (driver.Record, bool, error) {
	for _, address := range addresses {
		key := c.op.storedKeyFor(address)
		if key == present {
			continue
		}

		former, err := c.inspectKey(ctx, key)
		if err != nil {
			return driver.Record{}, false, err
		}
		if !former.Found || former.Record.Owner != "" { // the first format had no owners
			continue
		}
		if newer, err := c.inspectKey(ctx, present); err != nil || newer.Found {
			return driver.Record{}, false, err
		}

		first, err := c.isFirstFormat(ctx, &former.Record)
		if first || err != nil {
			return former.Record, first, err
		}
	}
	return driver.Record{}, false, nil
}

// isFirstFormat reports whether a record without an owner is one of the first format. If that is not
// certain, it returns an error.
func (c *call) isFirstFormat(ctx context.Context, record *driver.Record) (bool, error) {
	store, asks := driver.As[firstformat.Judge](c.op.driver)
	// Trust the record if the store cannot check it, or if the program has said with WithFirstFormat that the store was used with the
	// first format.
	if !asks || c.settings.readFirstFormat != nil {
		return true, nil
	}
	first, err := engine.Once(ctx, store.IsFirstFormat, *record)
	if err != nil {
		problem := engine.StoreProblem(ctx, err)
		problem.Detail = "a record may belong to this call in the first format: " +
			"if the error lasts, say with WithFirstFormat whether the store had that format"
		return false, c.Error(problem)
	}
	return first, nil
}
