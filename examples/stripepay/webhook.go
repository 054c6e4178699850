package stripepay

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/stripe/stripe-go/v87"
)

const maxEventSize = 1 << 20

// Event is a snapshot of a payment or a refund, which may be out of date.
type Event struct {
	Type stripe.EventType `json:"-"`

	ID       string            `json:"id"` // the payment's or the refund's
	Cents    int64             `json:"amount"`
	Status   string            `json:"status"`
	Metadata map[string]string `json:"metadata"`
}

// WebhookHandler returns the handler for a webhook endpoint that has this signing secret. Serve it without your site's
// login or idem's middleware, and choose snapshot events. If handle returns an error, Stripe sends the event again.
func WebhookHandler(secret string, handle func(context.Context, Event) error) (http.Handler, error) {
	secret = strings.TrimSpace(secret) // one that's read from a file often ends in a newline
	if secret == "" {
		return nil, errors.New("the webhook signing secret is empty, so anyone could sign an event; pass the endpoint's secret")
	}
	var lastWarning atomic.Int64
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxEventSize))
		if err != nil {
			http.Error(w, "the body is incomplete or too large", http.StatusBadRequest)
			return
		}
		// Unlike ConstructEvent, this accepts an endpoint whose API version differs from stripe-go's.
		if err := stripe.ValidatePayload(body, r.Header.Get("Stripe-Signature"), secret); err != nil {
			// Anyone can send such a request, so log at most one a minute.
			if minute := time.Now().Unix() / 60; lastWarning.Swap(minute) != minute {
				slog.WarnContext(r.Context(), "refused a webhook; if Stripe sent it, check the signing secret", "error", err)
			}
			http.Error(w, "the signature is wrong or too old", http.StatusUnauthorized)
			return
		}

		event, relevant, err := parseEvent(body)
		if err != nil {
			http.Error(w, "the body isn't a Stripe event", http.StatusBadRequest)
			return
		}
		if !relevant {
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), 5*time.Second)
		defer cancel()
		if err := handle(ctx, event); err != nil {
			slog.ErrorContext(ctx, "cannot store Stripe's event", "object", event.ID, "error", err)
			http.Error(w, "the event wasn't stored, so send it again", http.StatusServiceUnavailable)
		}
	}), nil
}

func parseEvent(body []byte) (_ Event, relevant bool, _ error) {
	var envelope struct {
		Type    stripe.EventType `json:"type"`
		Account string           `json:"account"`
		Data    struct {
			Object json.RawMessage `json:"object"`
		} `json:"data"`
	}
	if err := json.Unmarshal(body, &envelope); err != nil {
		return Event{}, false, err
	}

	// Other kinds of objects can have fields with the same names and different types.
	event := Event{Type: envelope.Type}
	isReadable := json.Unmarshal(envelope.Data.Object, &event) == nil

	// A Connect endpoint receives the events of other accounts, even in test mode, and their owners can set any metadata.
	return event, isReadable && envelope.Account == "", nil
}
