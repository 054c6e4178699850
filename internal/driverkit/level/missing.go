package level

import (
	"context"
	"errors"
	"fmt"

	"github.com/idem-go/idem/driver"
)

const guide = "https://github.com/idem-go/idem/blob/main/docs/how-to/write-a-driver.md"

// Require returns a [*MissingError] unless the driver has all of the parts.
func (d *Driver) Require(parts Parts) error {
	if d.Has(parts) {
		return nil
	}
	return &MissingError{driver: d, needed: parts}
}

// MissingError lists the parts that a driver lacks, and says how to add them. It wraps
// [errors.ErrUnsupported].
type MissingError struct {
	driver *Driver
	needed Parts
}

func (e *MissingError) Error() string {
	d := e.driver
	missing := e.needed &^ d.parts
	text := fmt.Sprintf("the %s driver lacks %v", d.Capabilities().Name, missing)
	if e.needed == Complete {
		text = "a complete driver is required, but " + text
	}

	const build = "add what's missing, or build the driver on drivers/kv (see " + guide + "#basic-and-complete-drivers)"
	if missing&interfaces == 0 {
		return text + "; " + build
	}
	if hidden := d.CheckNotHidden(); hidden != nil {
		if e.needed == Complete { // the long list would bury the remedy
			return fmt.Sprintf("%v; as it is, %s", hidden, text)
		}
		return text + ", because " + hidden.Error()
	}
	return fmt.Sprintf("%s; %s; if %T only wraps another driver, %s", text, build, Base(d), addUnwrap)
}

func (*MissingError) Unwrap() error { return errors.ErrUnsupported }

const addUnwrap = `give it the method "Unwrap() driver.Driver", which returns the driver that it wraps and bypasses none of its own methods; ` +
	"a wrapper that changes keys, stored bytes, or the order of calls must instead implement each interface itself (see " + guide + "#wrap-a-driver)"

// CheckNotHidden returns an error if the driver is a wrapper that forwards its store's capabilities
// but not its optional interfaces. The sign is that it declares all that a complete driver does, but
// lacks an interface that those features describe. Such a wrapper is a valid basic driver, so use the
// error only to explain why it lacks something that you need.
func (d *Driver) CheckNotHidden() error {
	if d.Has(Inspector|Resolver|Purger|Resumer) || !d.Has(Complete&^interfaces) {
		return nil
	}
	return fmt.Errorf("a wrapper hides the %s driver's optional interfaces; if that's %T, %s", d.Capabilities().Name, Base(d), addUnwrap)
}

// absent stands in for an interface that a driver lacks. It lists no steps and verifies nothing, and its
// other methods return a [*MissingError].
type absent struct {
	driver *Driver
	part   Parts
}

func (a absent) err() error { return &MissingError{driver: a.driver, needed: a.part} }

func (a absent) Inspect(context.Context, driver.InspectParams) (driver.InspectResult, error) {
	return driver.InspectResult{}, a.err()
}

func (a absent) List(context.Context, driver.ListParams) (driver.ListResult, error) {
	return driver.ListResult{}, a.err()
}

func (a absent) Resolve(context.Context, driver.ResolveParams) (driver.ResolveResult, error) {
	return driver.ResolveResult{}, a.err()
}

func (a absent) Purge(context.Context, driver.PurgeParams) (driver.PurgeResult, error) {
	return driver.PurgeResult{}, a.err()
}

func (a absent) Unfinished(context.Context, driver.UnfinishedParams) (driver.UnfinishedResult, error) {
	return driver.UnfinishedResult{}, a.err()
}

func (a absent) Postpone(context.Context, driver.PostponeParams) (driver.PostponeResult, error) {
	return driver.PostponeResult{}, a.err()
}

func (absent) Steps(context.Context, driver.StepsParams) (driver.StepsResult, error) {
	return driver.StepsResult{}, nil
}

func (absent) BegunSteps(context.Context, driver.BegunStepsParams) (driver.BegunStepsResult, error) {
	return driver.BegunStepsResult{Partial: true}, nil
}

func (absent) Verify(context.Context, driver.VerifyParams) (driver.VerifyResult, error) {
	return driver.VerifyResult{}, nil
}
