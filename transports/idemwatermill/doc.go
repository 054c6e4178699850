// Package idemwatermill makes Watermill handlers safe against redelivery.
//
//	once, err := idemwatermill.Middleware(orders, idemwatermill.Metadata("idempotency-key"))
//	poison, err := middleware.PoisonQueueWithFilter(pub, "orders.dead", idemwatermill.IsDeadLetter)
//	router.AddMiddleware(poison, once)
//
// Add Watermill's Retry middleware before both. Between them, it retries a dead letter, which
// under AtMostOnce can then be acknowledged without reaching the poison queue. Add Recoverer
// after both, so that a panic counts as a failure of the handler.
//
// A message is marked as done after its handler has succeeded or, under AtMostOnce, if an earlier
// run was interrupted. If the handler fails, the message is delivered again and the handler runs
// again, except in the cases listed at the end. (Watermill's Deduplicator marks a message before
// its handler runs, so it loses the message if the handler fails.)
//
// The messages that a handler returns are stored as its result. If a message is delivered again
// after its handler has succeeded, the middleware returns the same messages with the same UUIDs. So
// they are published even if the router died before it could publish them.
//
//	what happened                                    the middleware returns
//	the handler succeeded, now or earlier            the handler's messages: the router publishes them, and
//	                                                 acknowledges the message
//	the handler failed                               its error: the message is delivered again
//	another consumer is handling the message         the outcome, if it arrives within 30 s (by default); then an error
//	the store does not answer                        nothing yet: it keeps the message, and tries again
//	the stored outcome cannot be read                an error
//	the outcome has expired                          with idem.WithTombstone: no messages and no error, so the message is
//	                                                 acknowledged; otherwise the handler runs again
//	AtMostOnce: an earlier run was interrupted       no messages and no error: the message is acknowledged
//
// How many messages the middleware can keep, and for how long, depends on the subscriber. Raise its
// acknowledgement timeout, so that a message outlasts an outage of the store.
//
// In the following cases another delivery does not help. The middleware returns an error for which
// [IsDeadLetter] returns true:
//
//   - the handler has marked its error with idem.Permanent;
//   - the message has no key (unless you pass idemqueue.WithOptionalKey);
//   - its key was used for another message (only with idem.WithInputFingerprint; without it, the
//     message is acknowledged);
//   - the outcome is unknown until somebody calls Operation.Resolve (idem.PolicyHold);
//   - the handler of an AtMostOnce operation failed, and never runs again;
//   - the handler failed because of a bug (idem.KindBug), or a stored failure is replayed;
//   - the messages to publish were too large to store.
package idemwatermill
