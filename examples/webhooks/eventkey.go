package main

import (
	"encoding/json"
	"net/http"

	"github.com/idem-go/idem"
)

// eventKey identifies an event that has no ID by several of its fields.
func eventKey(r *http.Request) (string, error) {
	var e struct {
		Type     string      `json:"type"`
		Order    string      `json:"order"`
		Revision json.Number `json:"revision"`
	}
	if err := json.NewDecoder(r.Body).Decode(&e); err != nil {
		return "", err
	}
	return idem.JoinKey(e.Type, e.Order, e.Revision.String()), nil
}
