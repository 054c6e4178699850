package tests_test

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

// alteration is something that an administrator might do to idem's table. Unless it has a refusal
// or a warning, the table must keep working, and Verify must have nothing to say about it.
type alteration struct {
	name    string
	servers []string
	change  string // see [testStore.alter]
	cleanUp string // drops whatever doesn't go with the table

	refusal     string // in the error from Open and Verify
	callRefusal string // in the error from Verify, although Open succeeds
	warning     string // in Verify's only warning about the table
}

var (
	onPostgres    = []string{"postgres", "postgres/pgx"}
	onMySQLFamily = []string{"mysql", "mariadb"}
	onAllServers  = []string{"postgres", "mysql", "mariadb"}
)

const (
	alterTable = "ALTER TABLE {table} "
	replaceKey = alterTable + "DROP PRIMARY KEY, "
	lacksKey   = "has no unique key on just (scope, id)"

	partitionByHash = `ALTER TABLE {table} RENAME TO {table}_old;
		DROP INDEX {table}_due;
		CREATE TABLE {table} (LIKE {table}_old INCLUDING ALL) PARTITION BY HASH (scope, id);
		DROP TABLE {table}_old;
		CREATE TABLE {table}_0 PARTITION OF {table} FOR VALUES WITH (MODULUS 3, REMAINDER 0);
		CREATE TABLE {table}_1 PARTITION OF {table} FOR VALUES WITH (MODULUS 3, REMAINDER 1);
		CREATE TABLE {table}_2 PARTITION OF {table} FOR VALUES WITH (MODULUS 3, REMAINDER 2);
		CREATE INDEX {table}_due ON {table} (scope, (-purge_at)) WHERE -purge_at > 0`

	archiveByRule = `CREATE TABLE {table}_archive (LIKE {table});
		CREATE RULE archive AS ON DELETE TO {table} DO ALSO INSERT INTO {table}_archive VALUES (OLD.*)`
	dropArchive = "DROP TABLE {table}_archive CASCADE"
)

var alterations = []alteration{
	// docs/reference/stores.md#privileges allows these.
	{
		name: "optional columns and an index", servers: onAllServers,
		change: alterTable + `ADD note text, ADD created timestamp NOT NULL DEFAULT CURRENT_TIMESTAMP,
			ADD size int GENERATED ALWAYS AS (length(outcome)) STORED;
			CREATE INDEX {table}_state ON {table} (state, ended_at)`,
	},
	{name: "identity column", servers: []string{"postgres"}, change: alterTable + "ADD seq bigint GENERATED ALWAYS AS IDENTITY"},
	{
		name: "audit triggers", servers: []string{"postgres"},
		change: `CREATE TABLE {table}_audit (n serial, event text);
			CREATE FUNCTION {table}_log() RETURNS trigger LANGUAGE plpgsql
				AS $$ BEGIN INSERT INTO {table}_audit (event) VALUES (TG_OP); RETURN NULL; END $$;
			CREATE TRIGGER audit AFTER INSERT OR UPDATE OR DELETE ON {table} FOR EACH ROW EXECUTE FUNCTION {table}_log()`,
		cleanUp: "DROP FUNCTION {table}_log CASCADE; DROP TABLE {table}_audit",
	},
	{
		name: "audit triggers", servers: onMySQLFamily,
		change: `CREATE TABLE {table}_audit (n SERIAL, state int);
			CREATE TRIGGER {table}_i AFTER INSERT ON {table} FOR EACH ROW INSERT INTO {table}_audit (state) VALUES (NEW.state);
			CREATE TRIGGER {table}_u AFTER UPDATE ON {table} FOR EACH ROW INSERT INTO {table}_audit (state) VALUES (NEW.state);
			CREATE TRIGGER {table}_d AFTER DELETE ON {table} FOR EACH ROW INSERT INTO {table}_audit (state) VALUES (OLD.state)`,
		cleanUp: "DROP TABLE {table}_audit",
	},
	{name: "hash partitions", servers: onPostgres, change: partitionByHash},
	{name: "hash partitions", servers: onMySQLFamily, change: alterTable + "PARTITION BY KEY (scope, id) PARTITIONS 3"},

	// The manual doesn't promise these, but services run on them.
	{name: "counter", servers: []string{"mysql", "mysql/found rows", "mariadb"}, change: alterTable + "ADD seq SERIAL"},
	{name: "high counter", servers: onMySQLFamily, change: alterTable + "ADD seq SERIAL, AUTO_INCREMENT = 90000000000000000"},
	{name: "archiving rule", servers: []string{"postgres"}, change: archiveByRule, cleanUp: dropArchive},
	{name: "system versioning", servers: []string{"mariadb"}, change: alterTable + "ADD SYSTEM VERSIONING"},
	{
		name: "named system versioning", servers: []string{"mariadb"},
		change: alterTable + `ADD valid_from timestamp(6) AS ROW START, ADD valid_to timestamp(6) AS ROW END,
			ADD PERIOD FOR SYSTEM_TIME (valid_from, valid_to), ADD SYSTEM VERSIONING`,
	},
	{
		name: "constants in the key", servers: onMySQLFamily,
		change: replaceKey + `ADD shard int DEFAULT 7, ADD region varchar(9) DEFAULT 'eu (west)', ADD zone char(1) DEFAULT ('a'),
			ADD tier enum('live', 'test') NOT NULL, ADD PRIMARY KEY (scope, id, shard, region, zone, tier)`,
	},
	{
		name: "partitions by a hash in a default", servers: onMySQLFamily,
		change: replaceKey + "ADD bucket int DEFAULT (CRC32(id) % 3), ADD PRIMARY KEY (scope, id, bucket) PARTITION BY HASH (bucket) PARTITIONS 3",
	},
	{
		name: "partitions by a generated hash", servers: []string{"mysql"},
		change: replaceKey + "ADD bucket int AS (CRC32(CONCAT(scope, id)) % 3) STORED, ADD PRIMARY KEY (scope, id, bucket) PARTITION BY HASH (bucket) PARTITIONS 3",
	},
	{name: "wider columns", servers: onMySQLFamily, change: alterTable + "MODIFY token varbinary(32), MODIFY state bigint, MODIFY ended_at decimal(20)"},

	{name: "no key", servers: onMySQLFamily, change: replaceKey + "ADD KEY (scope, id)", refusal: lacksKey},
	{name: "counter as the only key", servers: onMySQLFamily, change: replaceKey + "ADD seq SERIAL PRIMARY KEY", refusal: lacksKey},
	{
		name: "partitions by the claim's time", servers: onMySQLFamily, refusal: lacksKey,
		change: replaceKey + "ALTER claimed_at SET DEFAULT 0, ADD PRIMARY KEY (scope, id, claimed_at) PARTITION BY HASH (claimed_at) PARTITIONS 2",
	},
	{
		name: "partitions by day", servers: onMySQLFamily, refusal: lacksKey,
		change: replaceKey + "ADD created datetime DEFAULT NOW(), ADD PRIMARY KEY (scope, id, created) PARTITION BY HASH (TO_DAYS(created)) PARTITIONS 2",
	},
	{
		name: "generated day in the key", servers: onMySQLFamily, refusal: lacksKey,
		change: replaceKey + "ADD day int AS (claimed_at DIV 86400000000) STORED, ADD UNIQUE (scope, id, day)",
	},
	{
		name: "copy of the time in the key", servers: onMySQLFamily, refusal: lacksKey,
		change: replaceKey + "ADD created bigint NOT NULL DEFAULT (claimed_at), ADD PRIMARY KEY (scope, id, created)",
	},
	{
		name: "today in the key", servers: onMySQLFamily, refusal: lacksKey,
		change: replaceKey + "ADD day date DEFAULT (CURRENT_DATE), ADD PRIMARY KEY (scope, id, day)",
	},
	{name: "NULL in the key", servers: onMySQLFamily, change: replaceKey + "ADD tenant int, ADD UNIQUE (scope, id, tenant)", refusal: lacksKey},
	{
		name: "system versioning with a time in the key", servers: []string{"mariadb"}, refusal: lacksKey,
		change: replaceKey + "ADD PRIMARY KEY (scope, id, claimed_at), ADD SYSTEM VERSIONING",
	},
	{name: "MyISAM", servers: onMySQLFamily, change: alterTable + "ENGINE = MyISAM", refusal: "does not support transactions"},
	{name: "dropped column", servers: onAllServers, change: alterTable + "DROP COLUMN tombstone", refusal: "does not match its schema version"},

	{
		name: "keys that are confused", servers: onMySQLFamily, callRefusal: "of id, scope in table {table} was changed",
		change: alterTable + "MODIFY scope binary(255), MODIFY id varchar(256) COLLATE utf8mb4_general_ci",
	},
	{
		name: "text for bytes", servers: onMySQLFamily, callRefusal: "of outcome, token in table {table} was changed",
		change: alterTable + "MODIFY token char(16), MODIFY outcome longtext",
	},
	{
		name: "narrow times", servers: onMySQLFamily,
		callRefusal: "of claimed_at, ended_at, fence, generation, lease_end, purge_at, retention in table {table} was changed",
		change: alterTable + `MODIFY claimed_at int, MODIFY ended_at double, MODIFY fence int, MODIFY generation int,
			MODIFY lease_end int, MODIFY purge_at int, MODIFY retention int`,
	},
	{
		name: "unsigned times", servers: onMySQLFamily, callRefusal: "of purge_at, tombstone in table {table} was changed",
		change: alterTable + "MODIFY purge_at bigint unsigned, MODIFY tombstone bigint unsigned",
	},
	{
		name: "required times", servers: onMySQLFamily, callRefusal: "of purge_at, retention in table {table} was changed",
		change: alterTable + "MODIFY purge_at bigint NOT NULL, MODIFY retention bigint NOT NULL",
	},
	{name: "unlogged", servers: []string{"postgres"}, change: alterTable + "SET UNLOGGED", warning: "is unlogged"},
}

func TestAlteredTableKeepsItsGuaranteesOrVerifySaysSo(t *testing.T) {
	t.Parallel()
	for _, a := range alterations {
		for _, name := range a.servers {
			t.Run(a.name+"/"+name, func(t *testing.T) {
				t.Parallel()
				b := servers[name].open(t, idemsql.WithAcceptedRisk(idemsql.RiskLostWrites)) // which excuses only an unlogged table
				b.alter(a.change)
				if a.cleanUp != "" {
					t.Cleanup(func() { b.alter(a.cleanUp) })
				}

				if a.refusal != "" {
					b.wantRefusal(a.refusal)
					return
				}
				if a.callRefusal != "" {
					advice := b.wantCallRefusal(strings.ReplaceAll(a.callRefusal, "{table}", b.table))
					b.alter(alterTablePattern.FindStringSubmatch(advice)[1])
				}
				b.wantTableWarning(strings.ReplaceAll(a.warning, "{table}", b.table))
				if a.warning == "" {
					checkEveryKindOfCall(t, b)
				}
				if strings.Contains(a.change, "PARTITION BY") {
					b.wantRowsInThreePartitions(servers[name])
				}
			})
		}
	}
}

// alter runs statements in which {table} stands for b's table. A semicolon at the end of a line
// separates them.
func (b *testStore) alter(statements string) {
	b.t.Helper()
	for statement := range strings.SplitSeq(strings.ReplaceAll(statements, "{table}", b.tableName()), ";\n") {
		testenv.Must(b.t, testenv.ErrorOf(b.db.Exec(statement)))
	}
}

func (b *testStore) wantRefusal(want string) {
	b.t.Helper()
	for method, err := range map[string]error{
		"Open":   testenv.ErrorOf(idemsql.Open(b.t.Context(), b.db, b.opts...)),
		"Verify": testenv.ErrorOf(verify(b.Store)),
	} {
		if !errors.Is(err, driver.ErrUnfit) || !strings.Contains(err.Error(), want) {
			b.t.Errorf("%s: got %v, want ErrUnfit with %q", method, err, want)
		}
	}
}

var alterTablePattern = regexp.MustCompile(`run (ALTER TABLE .*), to match`)

// wantCallRefusal checks that a tool can open the store, but that no guarantee can use it. It
// returns the refusal's message.
func (b *testStore) wantCallRefusal(want string) string {
	b.t.Helper()
	testenv.Must(b.t, testenv.ErrorOf(idemsql.Open(b.t.Context(), b.db, b.opts...)))
	var err error
	for _, g := range []driver.Guarantee{driver.AtLeastOnce, driver.AtMostOnce, driver.ExactlyOnce} {
		_, err = verify(b.Store, g)
		if !errors.Is(err, driver.ErrUnfit) || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "accept") {
			b.t.Fatalf("%v: got %v, want ErrUnfit with %q, and whether the risk can be accepted", g, err, want)
		}
	}
	return err.Error()
}

// wantTableWarning checks that Verify succeeds with one warning about the table, or with none
// if want is empty.
func (b *testStore) wantTableWarning(want string) {
	b.t.Helper()
	warnings, err := verify(b.Store, driver.AtLeastOnce, driver.AtMostOnce, driver.ExactlyOnce)
	testenv.Must(b.t, err)
	warnings = slices.DeleteFunc(warnings, func(warning string) bool { return !strings.Contains(warning, b.tableName()) })
	switch {
	case want == "" && len(warnings) > 0:
		b.t.Errorf("got the warnings %q, want none", warnings)
	case want != "" && (len(warnings) != 1 || !strings.Contains(warnings[0], want)):
		b.t.Errorf("got the warnings %q, want one with %q", warnings, want)
	}
}

func (b *testStore) wantRowsInThreePartitions(s server) {
	b.t.Helper()
	query := "SELECT count(*) FROM %s_%d"
	if s.isMySQL() {
		query = "SELECT count(*) FROM %s PARTITION (p%d)"
	}
	for partition := range 3 {
		var rows int
		testenv.Must(b.t, b.db.Get(&rows, fmt.Sprintf(query, b.table, partition)))
		if rows == 0 {
			b.t.Errorf("partition %d is empty, want live records in each", partition)
		}
	}
}

func TestAddedUniqueKeyDoesNotReplayAnotherScopesOutcome(t *testing.T) {
	t.Parallel()
	b := servers["mariadb"].open(t)
	b.alter(alterTable + "ADD UNIQUE (id)")
	payment := claimOf("k")
	b.mustClaim(payment, driver.DecisionClaimed)
	b.mustComplete(payment, "paid")

	refund := claimOf("k")
	refund.Key.Scope = "refunds"
	b.mustClaim(refund, driver.DecisionInFlight)
}

func TestBatchOfClaimsNeedsNoFallbackIfItsInsertIDIsHidden(t *testing.T) {
	t.Parallel()
	b := servers["mysql"].open(t)
	b.alter(alterTable + "ADD seq SERIAL")
	probe := b.onlyFullBatches()

	atOnce(members("k"), func(p driver.ClaimParams) {
		// A claim that looks resent would go on to confirm its write in a transaction.
		if res, err := b.Claim(t.Context(), p); err != nil || res.Decision != driver.DecisionClaimed || res.Own {
			t.Errorf("got %+v, %v; want a first claim", res, err)
		}
	})
	if got := probe.Shared(); got != 1 {
		t.Errorf("%d batches worked, want 1", got)
	}
}
