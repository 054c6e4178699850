package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"strings"

	"github.com/idem-go/idem"
)

// chargeError maps the provider's status, and the field that it blames, to an error. errDeclined
// and errRejected are final, so they must prove that no attempt with this key charged the card.
func chargeError(status int, field string) error {
	switch {
	case status == http.StatusPaymentRequired:
		return errDeclined
	case status == http.StatusBadRequest && field == "card":
		return errRejected
	default:
		return fmt.Errorf("the provider returned status %d", status)
	}
}

// charge stands in for your payment provider's client.
func charge(_ context.Context, key, card string, cents int64) (string, error) {
	if card != "visa" {
		return "", chargeError(http.StatusBadRequest, "card")
	}
	log.Printf("charge of %d cents, with the key %s", cents, key)
	return "charge-" + key, nil
}

// find must search the provider's charges for key, and report "not found" only after a search that
// succeeded. Until you write it, no payment can continue after its rerun window.
func find(context.Context, string) (string, bool, error) {
	return "", false, errors.New("replace find with a search of your provider")
}

// mail stands in for your email provider's client.
func mail(_ context.Context, to, text string) error {
	if !strings.Contains(to, "@") {
		return idem.Permanent(errors.New("the address was refused")) // ends the job
	}
	log.Printf("email to %q: %s", to, text)
	return nil
}
