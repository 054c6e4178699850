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

// chargeError returns the error for the provider's status, and for the field that it blames.
// errDeclined and errRejected are final, so they must prove that no try with this key has charged.
func chargeError(status int, field string) error {
	switch {
	case status == http.StatusPaymentRequired:
		return errDeclined
	case status == http.StatusBadRequest && field == "card":
		return errRejected
	default:
		return fmt.Errorf("the provider has answered %d", status)
	}
}

// charge stands for the client of your payment provider.
func charge(_ context.Context, key, card string, cents int64) (string, error) {
	if card != "visa" {
		return "", chargeError(http.StatusBadRequest, "card")
	}
	log.Printf("charge of %d cents, with the key %s", cents, key)
	return "charge-" + key, nil
}

// mail stands for the client of your mail provider.
func mail(_ context.Context, to, text string) error {
	if !strings.Contains(to, "@") {
		return idem.Permanent(errors.New("the address was refused")) // ends the job
	}
	log.Printf("mail to %q: %s", to, text)
	return nil
}
