package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
)

// callProvider stands in for your payment and email providers' SDKs. The provider must deduplicate
// requests by key.
func (s *service) callProvider(ctx context.Context, path, key string, o order) error {
	body, err := json.Marshal(o)
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, s.providerURL+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("Idempotency-Key", key)

	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()

	switch response.StatusCode {
	case http.StatusOK, http.StatusCreated:
		return nil
	case http.StatusPaymentRequired:
		return errDeclined
	default:
		return fmt.Errorf("the provider responded to %s with %s", path, response.Status)
	}
}

// findCharge searches the provider's charges for the key that callProvider sent.
func (s *service) findCharge(ctx context.Context, key string) (none struct{}, found bool, _ error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, s.providerURL+"/charges?key="+url.QueryEscape(key), http.NoBody)
	if err != nil {
		return none, false, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return none, false, err
	}
	defer response.Body.Close()

	var charge struct {
		Status string `json:"status"`
	}
	if response.StatusCode != http.StatusOK {
		return none, false, fmt.Errorf("the provider responded to a search with %s", response.Status)
	}
	if err := json.NewDecoder(response.Body).Decode(&charge); err != nil {
		return none, false, err
	}
	switch charge.Status {
	case "succeeded":
		return none, true, nil
	case "declined":
		return none, true, errDeclined
	case "not_found":
		return none, false, nil
	default:
		return none, false, fmt.Errorf("the charge has the status %q", charge.Status)
	}
}
