package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/redis/rueidis"

	"github.com/idem-go/idem/examples/bank/db"
)

const requestTimeout = 20 * time.Second

type broker struct {
	client rueidis.Client
	stream string
}

// send adds an event to the stream. It may do so twice, so consumers need the key to deduplicate.
func (b broker) send(ctx context.Context, key string, t db.Transfer) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	event := b.client.B().Xadd().Key(b.stream).Id("*").FieldValue().FieldValue("key", key).FieldValue("transfer", rueidis.JSON(t))
	return b.client.Do(ctx, event.Build()).Error()
}

type provider struct{ url string }

// pay sends the payment to the provider, which deduplicates requests by key.
func (p provider) pay(ctx context.Context, key string, o order) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	body, err := json.Marshal(o)
	if err != nil {
		return err
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, p.url+"/payments", bytes.NewReader(body))
	if err != nil {
		return err
	}
	r.Header.Set("Idempotency-Key", key)

	res, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	switch res.StatusCode {
	case http.StatusOK, http.StatusCreated:
		return nil
	case http.StatusPaymentRequired:
		return errDeclined
	default:
		return fmt.Errorf("the provider returned %s", res.Status)
	}
}

// find asks the provider what became of the payment with this key. A 404 could come from a wrong
// address, so only a successful search can prove that there's no such payment.
func (p provider) find(ctx context.Context, key string) (found bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, p.url+"/payments?key="+url.QueryEscape(key), http.NoBody)
	if err != nil {
		return false, err
	}
	res, err := http.DefaultClient.Do(r)
	if err != nil {
		return false, err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return false, fmt.Errorf("the provider's search returned %s", res.Status)
	}

	var payment struct {
		Status string `json:"status"`
	}
	if err := json.NewDecoder(res.Body).Decode(&payment); err != nil {
		return false, err
	}
	switch payment.Status {
	case "paid":
		return true, nil
	case "declined":
		return false, errDeclined
	case "none":
		return false, nil
	default:
		return false, fmt.Errorf("the payment's status is %q", payment.Status)
	}
}
