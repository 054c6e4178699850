// Package idemevent makes event listeners safe against a second dispatch of the same event. An
// event is dispatched twice, for example, if an outbox publishes it again, or if a process died
// before it had called all listeners.
//
//	d, err := idemevent.NewDispatcher[OrderPaid](events)
//	err = d.Listen("mail the receipt", mail)
//	err = d.Listen("tell the warehouse", tell)
//	…
//	err = d.Dispatch(ctx, event)
//
// Each listener has its own name, under which its keys are stored. If some listeners fail, the next
// dispatch of the event runs only those that have not succeeded. Under AtMostOnce, a listener that
// has failed does not run again. Keep a listener's name when you rename its function, because the
// name is stored.
//
// The key of an event comes from its method IdempotencyKey() string, or from [WithKey]. An event
// without a key is an error, and no listener runs.
//
// Listeners with the same name and operation count as one, even in different dispatchers or
// processes. Within one dispatcher, each name can be used once. A listener that has succeeded is
// skipped for as long as its outcome is kept. Under ExactlyOnce, each listener has its own
// transaction. Dispatch returns no error wherever package idemqueue would acknowledge a message.
//
// If you already have a dispatcher, wrap each of your listeners with [Listener].
package idemevent
