package console_test

import (
	"context"
	"net/url"
	"strings"
	"testing"

	"github.com/idem-go/idem"
)

func TestBinaryKeysAndScopesAreShownAndFoundInHexadecimal(t *testing.T) {
	t.Parallel()
	op, d := payments(t)
	shownByKey := map[string]string{"\x8e\x03": "hex:8e03", "\x8f\x03": "hex:8f03", "\x00\x07": "hex:0007"}
	for key := range shownByKey {
		_ = idem.Do(t.Context(), key, func(context.Context) error { return context.DeadlineExceeded }, idem.On(op), idem.WithScope("\xff"))
	}
	s := open(t, d)

	for _, shown := range shownByKey {
		found := s.get("records?key=" + url.QueryEscape(shown))
		if n := strings.Count(found.body, `class="key"`); n != 1 {
			t.Fatalf("the search for %s found %d records, want 1", shown, n)
		}
		for _, p := range []page{s.get(""), s.get("records"), s.get(found.linkTo(t, "record?"))} {
			if !p.says(shown) || !p.says("hex:ff") {
				t.Errorf("%s: want %s in the scope hex:ff, got\n%s", p.url, shown, p.body)
			}
		}
	}
}

func TestSearchFindsAKeyThatOnlyLooksHexadecimal(t *testing.T) {
	t.Parallel()
	op, d := payments(t)
	lose(t, op, "hex:8e03")
	open(t, d).get("records?key=hex:8e03").linkTo(t, "key=hex%3A8e03&scope=")
}
