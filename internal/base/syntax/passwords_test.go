package syntax_test

import (
	"cmp"
	"testing"

	"github.com/idem-go/idem/internal/base/syntax"
)

func TestHidePasswordsMasksOnlyPasswords(t *testing.T) {
	t.Parallel()
	for message, want := range map[string]string{
		`invalid key "postgres://app:a/@b@db/shop"; use another`: `invalid key "postgres://app:xxxxx@db/shop"; use another`,

		"redis://:1234@cache":                  "redis://:xxxxx@cache",
		"rediss://a@cache":                     "rediss://xxxxx@cache",
		"open app:a b@tcp(db): no file":        "open app:xxxxx@tcp(db): no file",
		"host=db password='a b' port=1":        "host=db password=xxxxx port=1",
		"postgres://db:1/shop?password=a@b":    "postgres://db:1/shop?password=xxxxx",
		"password=a host=db":                   "password=xxxxx host=db",
		`--scope "password=reset"`:             "",
		"use mysql://USER:PASSWORD@HOST":       "",
		"use user=USER password='PASSWORD'":    "",
		"user:ada@example.com/orders":          "",
		"user:ada@example.com:2026/orders":     "",
		"http://shop:8080/users/@me":           "",
		"http://[::1]:80/users/@me":            "",
		"http://shop:80?email=ada@example.com": "",
	} {
		if got := syntax.HidePasswords(message); got != cmp.Or(want, message) {
			t.Errorf("got %s, want %s", got, cmp.Or(want, message))
		}
	}
}
