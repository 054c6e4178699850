package tests_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	fixtures "github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/stores"
	_ "github.com/idem-go/idem/stores/mysql"
	_ "github.com/idem-go/idem/stores/postgres"
	_ "github.com/idem-go/idem/stores/redis"
	_ "github.com/idem-go/idem/stores/sqlite"
)

func open(t *testing.T, address string, o stores.Options) stores.Store {
	t.Helper()
	store, err := stores.Open(t.Context(), address, o)
	if err != nil {
		t.Fatalf("%s: %v", address, err)
	}
	t.Cleanup(func() { testenv.Must(t, store.Close()) })
	return store
}

func wantSameStore(t *testing.T, addresses ...string) {
	t.Helper()
	for i, address := range addresses {
		op := fixtures.Operation(t, "payments", open(t, address, stores.Options{}).Driver, idem.AtLeastOnce)
		got, err := idem.Execute(t.Context(), "key", func(context.Context) (int, error) { return i + 1, nil }, idem.On(op))
		if got != 1 || err != nil {
			t.Errorf("%s: got %d, %v; want the result 1 of the first address", address, got, err)
		}
	}
}

func TestSpellingsOfPostgreSQLOpenTheSameStore(t *testing.T) {
	t.Parallel()
	place := allstores.NewPlace(t, testenv.Postgres)
	bare, _, _ := strings.Cut(place.DSN, "?")
	table := "#" + place.Table
	wantSameStore(t, place.DSN+table, bare+table+"\n",
		bare+"?sslmode=prefer&channel_binding=prefer&gssencmode=disable&keepalives=1&connect_timeout=60"+table,
		bare+"?pool_max_conns=3&default_query_exec_mode=exec&options=-c%20timezone%3DUTC"+table)

	u, err := url.Parse(bare)
	testenv.Must(t, err)
	password, _ := u.User.Password()
	keywords := fmt.Sprintf("host=%s port='%s' user=%s password='%s' dbname=%s", u.Hostname(), u.Port(), u.User.Username(), password, u.Path[1:])
	open(t, keywords, stores.Options{Existing: true})
}

func TestPoolerNeedsOneParameter(t *testing.T) {
	t.Parallel()
	place := allstores.NewPlace(t, testenv.Postgres)
	wantSameStore(t, testenv.Backend(t, testenv.PgBouncer)+"&pgbouncer=true#"+place.Table, place.DSN+"#"+place.Table)
}

func TestRequiredChannelBindingIsNotDropped(t *testing.T) {
	t.Parallel()
	_, err := stores.Open(t.Context(), "postgres://"+testenv.Nobody+"/shop?channel_binding=require", stores.Options{})
	if !strings.Contains(fmt.Sprint(err), "pgx/v5/stdlib") {
		t.Errorf("got %v, want the advice to import pgx", err)
	}
}

func TestSpellingsOfMySQLOpenTheSameStore(t *testing.T) {
	t.Parallel()
	place := allstores.NewPlace(t, testenv.MySQL)
	bare, _, _ := strings.Cut(strings.NewReplacer("tcp(", "", ")", "").Replace(place.DSN), "?")
	table := "#" + place.Table
	wantSameStore(t, place.DSN+table, "mysql://"+place.DSN+table, "mysql://"+bare+table, "mariadb://"+bare+"?ssl-mode=PREFERRED"+table,
		"mysql://"+bare+"?preparedStatements=true"+table, "mysql://"+bare+"?preparedStatements=false"+table)
}

func TestSpellingsOfRedisOpenTheSameStore(t *testing.T) {
	t.Parallel()
	place := allstores.NewPlace(t, testenv.Redis)
	prefix := "#" + place.Table
	wantSameStore(t, place.DSN+prefix, place.DSN+"/"+prefix, place.DSN+"?protocol=2&dial_timeout=60&pool_size=5"+prefix,
		strings.Replace(place.DSN, "redis", "valkey", 1)+prefix)
}

func TestSpellingsOfSQLiteOpenTheSameStore(t *testing.T) {
	t.Parallel()
	path := testenv.Backend(t, testenv.SQLite)
	if _, err := stores.Open(t.Context(), "sqlite:"+path, stores.Options{Existing: true}); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("got %v for a missing file, want %v", err, os.ErrNotExist)
	}
	wantSameStore(t, "sqlite:"+path, "sqlite3://"+path, "sqlite:"+path+"?_pragma=foreign_keys(1)")
}

func TestOpenGivesUpASilentServer(t *testing.T) {
	t.Parallel()
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	testenv.Must(t, err)
	defer silent.Close()

	for _, scheme := range []string{"postgres", "mysql"} {
		var timeout net.Error
		_, err = stores.Open(t.Context(), scheme+"://idem@"+silent.Addr().String()+"/idem", stores.Options{Timeout: 10 * time.Millisecond})
		if !errors.As(err, &timeout) || !timeout.Timeout() {
			t.Errorf("%s: got %v, want a timeout", scheme, err)
		}
	}
}

// startRedis starts a server, and returns the port that stands for PORT in its configuration.
func startRedis(t *testing.T, configuration string, args ...string) (port string) {
	t.Helper()
	testenv.NeedProgram(t, "redis-server")
	port = strconv.Itoa(testenv.Port(t))
	file := filepath.Join(t.TempDir(), "redis.conf")
	testenv.Must(t, os.WriteFile(file, []byte("bind 127.0.0.1\n"+strings.ReplaceAll(configuration, "PORT", port)), 0o600))

	server := exec.CommandContext(t.Context(), "redis-server", append([]string{file}, args...)...)
	server.Dir = filepath.Dir(file)
	log, err := server.StdoutPipe()
	testenv.Must(t, errors.Join(err, server.Start()))
	t.Cleanup(func() { _ = server.Wait() })

	var said strings.Builder
	for lines := bufio.NewScanner(log); lines.Scan(); {
		if strings.Contains(lines.Text(), "Ready to accept") || strings.Contains(lines.Text(), "+monitor") {
			return port
		}
		fmt.Fprintln(&said, lines.Text())
	}
	t.Fatalf("redis-server has ended:\n%s", &said)
	return ""
}

func TestRedisNeedsNoOptionalCommandsAndTakesPasswordsAsPasted(t *testing.T) {
	t.Parallel()
	port := startRedis(t, "port PORT\nuser default on >plain >a/b#c% ~* +@all -cluster -client")

	host := "@127.0.0.1:" + port
	wantSameStore(t, "redis://plain"+host, "redis://:a/b#c%"+host, "redis://default:a%2Fb%23c%25"+host+"/0?protocol=2")
}

func TestErrorNamesTheMissingImport(t *testing.T) {
	t.Parallel()

	for scheme, path := range map[string]string{"mongodb": "mongo/mongourl", "mongodb+srv": "mongo/mongourl", "dynamodb": "dynamodb/dynamodburl"} {
		want := "import github.com/idem-go/idem/drivers/" + path
		_, err := stores.Open(t.Context(), scheme+"://"+testenv.Nobody+"/shop", stores.Options{})
		if !errors.Is(err, stores.ErrUnknownScheme) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want ErrUnknownScheme with %q", scheme, err, want)
		}
	}
}
