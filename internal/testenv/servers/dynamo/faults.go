package dynamo

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
)

// Fault is a behavior of DynamoDB or the network that moto lacks. A fault that doesn't fit the
// request has no effect.
type Fault int

// The faults.
const (
	NoFault    Fault = iota
	Throttle         // the request is rejected for lack of capacity
	Conflict         // a write is rejected because it collides with a transaction
	FailBefore       // the response is a 500, and the request isn't applied
	FailAfter        // the response is a 500, although the request is applied
	LoseReply        // the request is applied, and the connection breaks
	Repeat           // the request is applied twice in a row, and the client receives the second response
	StaleIndex       // an index returns what it returned last time, or nothing if it was never read
)

// Sometimes returns a function for [Proxy.Inject] that gives one in n requests one of the faults,
// at random.
func Sometimes(n int, faults ...Fault) func(Request) Fault {
	return func(Request) Fault {
		if rand.IntN(n) != 0 {
			return NoFault
		}
		return faults[rand.IntN(len(faults))]
	}
}

func (p *Proxy) respond(r Request, fault Fault) reply {
	isTransaction := r.Operation == "TransactWriteItems"
	isItemWrite := r.Operation == "PutItem" || r.Operation == "UpdateItem" || r.Operation == "DeleteItem"

	switch {
	case fault == Throttle && isTransaction:
		return cancellation(r, "ThrottlingError")
	case fault == Throttle:
		return errorReply(http.StatusBadRequest, "ProvisionedThroughputExceededException", Object{})
	case fault == Conflict && isTransaction:
		return cancellation(r, "TransactionConflict")
	case fault == Conflict && isItemWrite:
		return errorReply(http.StatusBadRequest, "TransactionConflictException", Object{})
	case fault == FailBefore:
		return errorReply(http.StatusInternalServerError, "InternalServerError", Object{})
	case fault == FailAfter:
		p.forward(r)
		return errorReply(http.StatusInternalServerError, "InternalServerError", Object{})
	case fault == LoseReply:
		p.forward(r)
		return reply{}
	case fault == Repeat:
		return p.forward(r, r)
	case r.Index != "":
		return p.readIndex(r, fault == StaleIndex)
	}
	return p.forward(r)
}

func (p *Proxy) readIndex(r Request, stale bool) reply {
	part := fmt.Sprint(parseBody(r.Body)) // includes the partition key, but not the range of times
	if !stale {
		fresh := p.forward(r)
		p.mu.Lock()
		defer p.mu.Unlock()
		p.indexReads[part] = fresh
		return fresh
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	if last, ok := p.indexReads[part]; ok {
		return last
	}
	return reply{http.StatusOK, []byte(`{"Items": []}`)}
}

// cancellation cancels a transaction because of a random one of its items.
func cancellation(r Request, code string) reply {
	reasons := make([]Object, len(parseBody(r.Body).TransactItems))
	for i := range reasons {
		reasons[i] = Object{"Code": "None"}
	}
	reasons[rand.IntN(len(reasons))] = Object{"Code": code}
	return errorReply(http.StatusBadRequest, "TransactionCanceledException", Object{"CancellationReasons": reasons})
}

func errorReply(status int, exception string, fields Object) reply {
	fields["__type"] = "com.amazonaws.dynamodb.v20120810#" + exception
	body, _ := json.Marshal(fields) //nolint:errchkjson // only strings
	return reply{status, body}
}

// Resend sends a recorded request again, as if the network had delayed a copy of it. It reports
// whether the request succeeded.
func (p *Proxy) Resend(r Request) bool { return p.forward(r).status == http.StatusOK }
