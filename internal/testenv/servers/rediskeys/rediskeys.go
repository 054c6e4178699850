// Package rediskeys reads a Redis store without its driver. Unlike allstores, it imports no other
// database's client.
package rediskeys

import (
	"bytes"
	"testing"

	"github.com/redis/rueidis"

	"github.com/idem-go/idem/internal/testenv"
)

// Contain reports whether a string whose key has the prefix contains the text.
func Contain(tb testing.TB, client rueidis.Client, prefix string, text []byte) bool {
	tb.Helper()

	for _, node := range client.Nodes() {
		keys, err := node.Do(tb.Context(), node.B().Keys().Pattern(prefix+"[0-9]*").Build()).AsStrSlice()
		testenv.Must(tb, err)

		for _, key := range keys {
			value, err := client.Do(tb.Context(), client.B().Get().Key(key).Build()).AsBytes()
			if !rueidis.IsRedisNil(err) {
				testenv.Must(tb, err)
			}

			if bytes.Contains(value, text) {
				return true
			}
		}
	}

	return false
}
