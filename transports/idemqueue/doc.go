// Package idemqueue makes message handlers safe against redelivery, for any broker. It turns a
// handler into a function that says what to do with each message:
//
//	handle, err := idemqueue.Handler(orders, "charge", key, func(ctx context.Context, m Message) error { … })
//	…
//	switch d := handle(ctx, m); d.Action {
//	case idemqueue.Ack:        m.Ack()
//	case idemqueue.Retry:      m.NakWithDelay(d.Delay)
//	case idemqueue.DeadLetter: m.Term()
//	}
//
// A message is acknowledged after its handler has succeeded. If the handler fails, the key is
// released, and the handler runs again when the message is delivered again. Under AtMostOnce, the
// handler never runs again: a message whose handler has failed is a dead letter, and one whose
// handler was interrupted is acknowledged. A message that another consumer is handling is never
// acknowledged.
//
//	what happened                                       decision
//	the handler succeeded, now or earlier               Ack
//	the handler failed                                  Retry; DeadLetter after idem.Permanent, or for idem.KindBug
//	the message has reached [WithMaxFailures]           DeadLetter
//	a stored failure is replayed                        DeadLetter
//	another consumer is handling the message            Retry, when the lease of that consumer ends
//	the store does not answer                           no decision yet: the consumer keeps the message, see [Handler]
//	the stored outcome cannot be read                   Retry
//	AtMostOnce: the handler failed                      DeadLetter, because it never runs again
//	AtMostOnce: an earlier run was interrupted          Ack, after the lease of that run has expired
//	the outcome is unknown (idem.PolicyHold)            DeadLetter, because somebody has to call Operation.Resolve
//	the outcome has expired                             Ack with idem.WithTombstone; otherwise the handler runs again
//	the result was too large to store                   Ack; DeadLetter for a [Processor]
//	the message has no key                              DeadLetter; with [WithOptionalKey] it is handled
//	the key was used for another message                DeadLetter with idem.WithInputFingerprint; otherwise Ack
//
// No message is dropped silently: dead letters, acknowledgements of unknown outcomes and repeated
// failures are logged, and sent to the observer of the operation. The adapters add where the message
// is, such as its offset. [idem.NoticeDeadLetter] gives the limits of the log.
//
// # Rare cases
//
// Under ExactlyOnce, a message that another consumer is handling gets Retry after a second. It also
// gets Retry if the database refuses to commit what the handler has written, for example because of
// a deferred constraint.
//
// If a call inside the handler returns idem.ErrUnreadable, the message gets Retry under AtLeastOnce
// and ExactlyOnce, because another version of the program may be able to read that outcome.
package idemqueue
