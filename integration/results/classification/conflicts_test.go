package classification_test

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	redigo "github.com/gomodule/redigo/redis"
	goredis "github.com/redis/go-redis/v9"

	"github.com/idem-go/idem/internal/testenv"
)

func TestStalePlanOfPostgreSQLIsTransient(t *testing.T) {
	t.Parallel()
	for _, client := range []string{"pgx", "postgres"} {
		c := conn(t, open(t, client, testenv.Backend(t, testenv.Postgres)))
		run(t, c, "CREATE TEMPORARY TABLE orders (id int)", "PREPARE all_orders AS TABLE orders", "ALTER TABLE orders ADD COLUMN note text")
		table{
			client + ": stale plan":          {fails(t, c, "EXECUTE all_orders"), transient},
			client + ": unsupported feature": {fails(t, c, "SELECT count(*) FROM orders FOR UPDATE"), bug},
			client + ": raised exception":    {fails(t, c, "DO $$ BEGIN RAISE 'no funds'; END $$"), domain},
		}.check(t)
	}
}

func TestErrorNumbersOfMySQLClustersAndLimitsAreTransient(t *testing.T) {
	t.Parallel()
	db := open(t, "mysql", testenv.Backend(t, testenv.MySQL))
	rows := table{"raised exception": {fails(t, db, "SIGNAL SQLSTATE '45000'"), domain}}
	for _, number := range []int{1047, 1129, 1226, 1412, 1461, 1615, 1637, 3032, 3100, 3101} {
		rows[strconv.Itoa(number)] = provoked{fails(t, db, fmt.Sprintf("SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = %d", number)), transient}
	}
	rows.check(t)
}

func TestConflictOfGoRedisIsTransient(t *testing.T) {
	t.Parallel()
	ctx, key := t.Context(), testenv.UniqueName()
	options, err := goredis.ParseURL(testenv.Backend(t, testenv.Redis))
	testenv.Must(t, err)
	client := goredis.NewClient(options)
	defer func() { _ = client.Close() }()

	missing := client.Get(ctx, key).Err()
	conflict := client.Watch(ctx, func(tx *goredis.Tx) error {
		testenv.Must(t, client.Set(ctx, key, 1, time.Minute).Err())
		_, err := tx.TxPipelined(ctx, func(p goredis.Pipeliner) error { return p.Incr(ctx, key).Err() })
		return err
	}, key)
	table{
		"conflict":       {conflict, transient},
		"exhausted pool": {goredis.ErrPoolExhausted, transient},
		"missing key":    {missing, domain},
	}.check(t)
}

func TestRedigoErrors(t *testing.T) {
	t.Parallel()
	address := testenv.Backend(t, testenv.Redis)
	pool := redigo.Pool{MaxActive: 1, Dial: func() (redigo.Conn, error) { return redigo.DialURL(address) }}
	c := pool.Get()
	defer func() { _ = c.Close() }()

	_, loading := c.Do("EVAL", "return redis.error_reply('LOADING the data set')", 0)
	_, unknown := c.Do("CHARGE")
	table{
		"loading":         {loading, transient},
		"exhausted pool":  {pool.Get().Err(), transient},
		"unknown command": {unknown, bug},
	}.check(t)
}
