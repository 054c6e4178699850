package recipes_test

// This file follows the advice on splitting a joined key in deploy-a-change.md.

import (
	"errors"
	"strconv"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

func cutPart(joined string) (part, rest string) {
	digits, rest, _ := strings.Cut(joined, ":")
	length, _ := strconv.Atoi(digits)
	return rest[:length], rest[length+1:]
}

var wasScopedByCustomer = idem.WithFormerKey(func(key string, scopes []string) (string, []string) {
	if !strings.Contains(key, ":") {
		return key, scopes // Wrap tries a resumable function's mapping on a placeholder
	}
	customer, rest := cutPart(key)
	id, _ := cutPart(rest)
	return id, []string{customer}
})

func TestScopeCanMoveIntoTheKey(t *testing.T) {
	t.Parallel()
	old := executing(idem.WithScope("acme"))
	expect(t, "harm if the mapping only drops the name", harmOf(t, old, wrapping("pay", tenantAndOrder, formerScopes())), everyOrderRunsAgain)
	expect(t, "harm if it splits the key", harmOf(t, old, wrapping("pay", tenantAndOrder, wasScopedByCustomer)), harm{})

	resumable := wrapping("pay", tenantAndOrder, wasScopedByCustomer, idem.Resumable())
	expect(t, "harm if the function also becomes resumable", harmOf(t, old, resumable), harm{})
}

func TestAnyJoinedKeyCanBeSplit(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	p := s.start()
	old := executing(idem.WithScope("acme"))(p)
	current := wrapping("pay", tenantAndOrder, wasScopedByCustomer)(p)

	orders := []string{"1:a,", "café", strings.Repeat("x", 200)}
	for _, order := range orders {
		testenv.Must(t, p.send(old, order))
		testenv.Must(t, p.send(current, order))
	}
	expect(t, "charges", s.bank.charges(), strings.Join(orders, ", "))
	expect(t, "an empty key is rejected before it's split", errors.Is(p.send(current, ""), idem.ErrInvalidKey), true)
}
