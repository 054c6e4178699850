package tests_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/stores"
)

func TestAddressIsReadAsPasted(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ pasted, address, name string }{
		{" \"Postgres://db/shop#calls\"\r\n", "postgres://db/shop", "calls"},
		{"postgres://a:5432,[::1]:5433/shop?user=me@corp", "postgres://a:5432,[::1]:5433/shop?user=me@corp", ""},
		{"postgres://me@corp:p/a#s?s%@db/shop#calls", "postgres://me%40corp:p%2Fa%23s%3Fs%25@db/shop", "calls"},
		{"postgres://me:p%2F@ss@db", "postgres://me:p%2F%40ss@db", ""},
		{`host = db password='a \' #b'`, "postgres:///?host=db&password=a+%27+%23b", ""},
		{"me:p/%41@tcp(db:3306)/shop?tls=true#calls", "mysql://me:p%2F%2541@db:3306/shop?tls=true", "calls"},
		{"me:p/@ss@/shop?parseTime=true#calls", "mysql://me:p%2F%40ss@127.0.0.1:3306/shop?parseTime=true", "calls"},
		{"mysql:secret@tcp/shop", "mysql://mysql:secret@127.0.0.1:3306/shop?", ""},
		{"password=a://b", "postgres:///?password=a%3A%2F%2Fb", ""},
		{"TIMEZONE=+05:30", "postgres:///?TIMEZONE=%2B05%3A30", ""},
		{"APPLICATION_NAME=a://b host=db", "postgres:///?APPLICATION_NAME=a%3A%2F%2Fb&host=db", ""},
		{"root@/shop", "mysql://root:@127.0.0.1:3306/shop?", ""},
		{"sqlite:me@/idem.db", "sqlite:me@/idem.db", ""},
		{"postgres://me@/shop", "postgres://me@/shop", ""},
		{"sqlite:/data/#1/idem.db", "sqlite:/data/#1/idem.db", ""},
		{"redis://cache#idem:{}", "redis://cache", "idem:{}"},
		{"redis://cache:6379/2#shop/eu@1#", "redis://cache:6379/2", "shop/eu@1#"},
		{"redis://:a#b@cache", "redis://:a%23b@cache", ""},
	} {
		if got, err := stores.Parse(c.pasted); got.Address != c.address || got.Name != c.name {
			t.Errorf("%s: got %q, %q, %v; want %q, %q", c.pasted, got.Address, got.Name, err, c.address, c.name)
		}
	}
}

func TestUnclearAddressIsRefusedWithoutQuotingIt(t *testing.T) {
	t.Parallel()
	for _, address := range []string{
		"hunter2", "postgres://me:hunter2", "postgres://me:12/hunter2@db/shop", "postgres://me:a@hunter2/b@db/shop",
		"redis://:12#hunter2@cache", "password=a hunter2", "password='hunter2", "Host=db;Password=hunter2",
		"STORE=postgres://me:hunter2@db/shop", `REDIS_URL="rediss://:hunter2@cache"`, "DSN=me:hunter2@tcp(db:3306)/shop",
		"DSN=me:hunter2@/shop", "DB=jdbc:postgresql://db/shop?password=hunter2", "export DSN=me:hunter2@tcp(db:3306)/shop",
		"DSN=host=db password=hunter2", `DSN="user=me password=hunter2 host=db"`, "DSN='host=db password=hunter2'",
		"PORT=8080\nSTORE=postgres://me:hunter2@db/shop\nTABLE=calls", "DSN='connect_timeout=5 host=db password=hunter2'",
		"PORT=8080\nDSN=\"host=db password=hunter2\"", "DB_HOST=db\nDB_PASSWORD=hunter2", "PGHOST=db PGPASSWORD=hunter2",
		"database_url=postgres://me:hunter2@db/shop", "dsn=me:hunter2@tcp(db:3306)/shop", "url='postgres://db/shop?password=hunter2'",
		"cache=redis://:hunter2@cache",
	} {
		if _, err := stores.Parse(address); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want an error without the password", address, err)
		}
	}
}

func TestErrorOfACarelessOpenerHasNoPassword(t *testing.T) {
	t.Parallel()
	scheme := strings.ReplaceAll(testenv.UniqueName(), "_", "-")
	stores.Register(scheme, func(_ context.Context, u stores.URL, _ stores.Options) (stores.Store, error) {
		plain, _ := url.PathUnescape(u.Address)
		return stores.Store{}, fmt.Errorf("%q, %s, %v, %#v: %w", u.Address, plain, u, u, io.EOF)
	})

	for character := ' '; character <= '~'; character++ {
		password := "hunter" + string(character) + "hunter"
		for _, rest := range []string{"://me:" + password + "@db/shop", "://db?password=" + url.QueryEscape(password)} {
			_, err := stores.Open(t.Context(), scheme+rest, stores.Options{})
			if !errors.Is(err, io.EOF) || strings.Contains(err.Error(), "hunter") {
				t.Errorf("%s: got %v, want the opener's error without the password", rest, err)
			}
		}
	}
}
