package engine

// NoticeKind is the kind of an event.
type NoticeKind uint8

// The kinds of events.
const (
	NoticeWaiting        NoticeKind = iota + 1 // the call waits, because another call is running the key
	NoticeTakeover                             // the call takes over a key whose lease has expired, or that was left unfinished
	NoticeLeaseLost                            // the lease ended while the function ran
	NoticeNotRecorded                          // the outcome could not be stored, or the key could not be released
	NoticeFailedOpen                           // the store has failed, and the function runs without protection
	NoticeRetry                                // a request to the store has failed and is repeated
	NoticeResumed                              // an unfinished function runs again
	NoticeNotResumed                           // an unfinished function cannot be resumed, or the input of a call was not stored
	NoticeUnclassified                         // a failure is stored although nobody has classified it
	NoticeIgnoredField                         // a part of a request is not compared, or a part of a result is not stored
	NoticeTransaction                          // a function has not used its transaction, has committed it, or has used another one
	NoticeHazard                               // the program uses a form that can repeat an effect, or give an answer to another caller
	NoticeOutcomeUnknown                       // the run has left the outcome of its key unknown
)

// Notice is an event during a call.
type Notice struct {
	Kind    NoticeKind
	Fence   int64  // the fence of the run; 0: there is no run
	Attempt int    // the number of the run; 0: there is no run
	Owner   string // the other process that runs or ran the key; empty: this call runs it, or the owner is not known
	Err     error
}
