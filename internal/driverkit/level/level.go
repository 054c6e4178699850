// Package level finds out, once for each operation, whether a driver is basic or complete.
//
// A basic driver has the methods of [driver.Driver], and a complete one has every part in [Complete].
// Whatever needs a complete driver calls [Driver.Require] at startup, and never asks again. Only the
// code that also runs on a basic driver may ask whether it has a single part.
package level

import "github.com/idem-go/idem/driver"

// Driver is a driver whose optional parts were looked up. No field is nil, because an interface that the
// driver lacks has a stand-in (see [absent]).
type Driver struct {
	driver.Driver

	Inspector       driver.Inspector
	Lister          driver.Lister
	Resolver        driver.Resolver
	Purger          driver.Purger
	Resumer         driver.Resumer
	StepKeeper      driver.StepKeeper
	BegunStepKeeper driver.BegunStepKeeper
	Verifier        driver.Verifier

	parts Parts
}

// Of looks up the parts of d, unless d came from Of. If d wraps such a driver, as in idemtest, it has
// no part that the wrapped one lacks, because it can only forward to a stand-in.
func Of(d driver.Driver) *Driver {
	if known, ok := d.(*Driver); ok {
		return known
	}
	l := &Driver{Driver: d, parts: declaredIn(d.Capabilities())}
	l.Inspector = find[driver.Inspector](l, Inspector)
	l.Lister = find[driver.Lister](l, Lister)
	l.Resolver = find[driver.Resolver](l, Resolver)
	l.Purger = find[driver.Purger](l, Purger)
	l.Resumer = find[driver.Resumer](l, Resumer)
	l.StepKeeper = find[driver.StepKeeper](l, StepKeeper)
	l.BegunStepKeeper = find[driver.BegunStepKeeper](l, BegunStepKeeper)
	l.Verifier = find[driver.Verifier](l, Verifier)
	if wrapped, ok := driver.As[*Driver](d); ok {
		l.parts &= wrapped.parts
	}
	return l
}

// find returns the driver's interface T and adds it to the driver's parts, or returns a stand-in.
func find[T any](d *Driver, part Parts) T {
	found, ok := driver.As[T](d.Driver)
	if ok {
		d.parts |= part
		return found
	}
	standIn, _ := any(absent{d, part}).(T)
	return standIn
}

// Unwrap returns the driver that was passed to [Of].
func (d *Driver) Unwrap() driver.Driver { return d.Driver }

// Has reports whether the driver has all of the parts.
func (d *Driver) Has(parts Parts) bool { return d.parts&parts == parts }

// Base strips any wrappers from d, such as idemotel's, so that two operations can tell whether they
// use the same store.
func Base(d driver.Driver) driver.Driver {
	for {
		w, ok := d.(interface{ Unwrap() driver.Driver })
		if !ok || w.Unwrap() == nil {
			return d
		}
		d = w.Unwrap()
	}
}
