package main

import (
	"bufio"
	_ "embed"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"
)

//go:embed orders.jsonl
var sample string

// order is a client's request. Its ID is the idempotency key, and all of its fields make up the
// fingerprint.
type order struct {
	ID    string `json:"id"`
	Item  string `json:"item"`
	Cents int    `json:"cents"`
}

// receipt is the result of a charge. Duplicates get the same receipt.
type receipt struct {
	Charge string
	Cents  int
}

func readOrders(file string) (orders []order, err error) {
	in := io.Reader(strings.NewReader(sample))
	if file != "" {
		f, err := os.Open(file) //nolint:gosec // the user chooses the file
		if err != nil {
			return nil, err
		}
		defer func() { _ = f.Close() }()
		in = f
	}
	lines := bufio.NewScanner(in)
	for n := 1; lines.Scan(); n++ {
		line := strings.TrimSpace(strings.TrimPrefix(lines.Text(), "\ufeff")) // some editors begin a file with a byte-order mark
		if line == "" {
			continue
		}
		var o order
		if err := json.Unmarshal([]byte(line), &o); err != nil {
			return nil, fmt.Errorf(`invalid order on line %d: %w; use UTF-8 JSON such as {"id":"a-1","item":"pen","cents":500}`, n, err)
		}
		orders = append(orders, o)
	}
	return orders, lines.Err()
}
