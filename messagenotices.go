package idem

// The kinds of notices about messages, which package idemqueue and the adapters for brokers send after the call. Err is
// the reason. Each notice reaches the [Observer]. The log gets at most 100 lines of each kind in 10 seconds for an
// operation, and then one with the number of the others.
const (
	// NoticeDeadLetter says that a message is set aside, or that its handler has rejected it. It also says that a call
	// of [Later] has failed permanently.
	NoticeDeadLetter NoticeKind = 64 + iota

	// NoticeUnknownAcknowledged says that a message or an event counts as done although its handler may not have
	// finished, because an AtMostOnce function never runs again.
	NoticeUnknownAcknowledged

	// NoticeRepeatedFailure says that a message has failed again, and will be delivered again. It is logged once in 10
	// seconds for each key. A message without a key cannot be recognised, so each of its failures is reported. So is each
	// failure of a call of [Later] that is tried again.
	NoticeRepeatedFailure
)
