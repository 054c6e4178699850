// Package idemevent protects event listeners from duplicate dispatches, which happen when an outbox
// republishes an event or a process crashes before calling every listener, for example.
//
//	d, err := idemevent.NewDispatcher[OrderPaid](events,
//		idemevent.With[OrderPaid](idem.WithInputFingerprint("Order", "Cents")))
//	err = d.Listen("mail the receipt", mail)
//	err = d.Listen("tell the warehouse", tell)
//	…
//	err = d.Dispatch(ctx, event)
//
// If some listeners fail, the next dispatch of the event runs only those that haven't succeeded,
// skipping the others for as long as their outcomes are kept. Under AtMostOnce, a failed listener
// doesn't run again, and under ExactlyOnce, each listener has its own transaction.
//
// Dispatch returns nil in the same cases where package idemqueue would acknowledge a message.
//
// An event's key comes from its IdempotencyKey() string method or from [WithKey]. Dispatching an
// event without a key returns an error and runs no listeners.
//
// Each listener's keys are stored under its name, so keep the name even if you rename the function.
// Names must be unique within a dispatcher, and listeners with the same name and operation count as
// one, even across dispatchers or processes.
//
// If you already have a dispatcher, wrap each of your listeners with [Listener].
package idemevent
