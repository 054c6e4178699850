package idemsql

import (
	"context"
	"regexp"
	"strconv"
	"strings"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/internal/failure"
)

// detect returns the dialect of the server that db is connected to. It returns an error if the server is not supported.
func detect(ctx context.Context, db *sqlx.DB) (*dialect, error) {
	// While another process switches a new SQLite file to its write-ahead log, connecting fails without waiting.
	for p := newPatience(); ; {
		d, err := askDialect(ctx, db)
		if err == nil || sqlite.kindOf(err) != failure.Refused {
			return d, err
		}
		if err := p.wait(ctx, err); err != nil {
			return nil, err
		}
	}
}

func askDialect(ctx context.Context, db *sqlx.DB) (*dialect, error) {
	var version string
	if err := db.QueryRowContext(ctx, "SELECT version()").Scan(&version); err != nil {
		if db.QueryRowContext(ctx, "SELECT sqlite_version()").Scan(&version) != nil {
			return nil, err
		}
		return &sqlite, sqlite.checkVersion(version)
	}
	d, err := dialectOf(version)
	if err != nil {
		return nil, err
	}
	return d, d.checkVersion(version)
}

// dialectOf returns the dialect of a server that returns this version.
func dialectOf(version string) (*dialect, error) {
	const keep = "Keep the records in PostgreSQL, MySQL or MariaDB."
	switch {
	case strings.Contains(version, "CockroachDB"), strings.Contains(version, "-YB-"):
		return nil, unfit("The server is %s. It uses the protocol of PostgreSQL, but idem is not tested there, "+
			"and needs advisory locks that work as in PostgreSQL. "+keep, version)
	case strings.Contains(version, "TiDB"):
		return nil, unfit("The server is TiDB (%s). It uses the protocol of MySQL, but LAST_INSERT_ID(expr) and SYSDATE work differently, "+
			"so that several claims of a key would be granted. "+keep, version)
	case strings.HasPrefix(version, "PostgreSQL"):
		return &postgres, nil
	case strings.Contains(version, "MariaDB"):
		return &mariadb, nil
	}
	return &mysql, nil
}

// Some versions of MariaDB return "5.5.5-" before their version, for old replicas.
var versionNumber = regexp.MustCompile(`^(?:PostgreSQL |5\.5\.5-)?(\d+)(?:\.(\d+))?`)

// checkVersion returns an error if the server is too old.
func (d *dialect) checkVersion(version string) error {
	if number := versionNumber.FindStringSubmatch(version); number != nil {
		major, _ := strconv.Atoi(number[1])
		minor, _ := strconv.Atoi(number[2]) // 0 if there is none
		if major > d.oldest[0] || major == d.oldest[0] && minor >= d.oldest[1] {
			return nil
		}
	}
	return unfit("The server is %s %s. Version %d.%d or later is needed.", d.title, version, d.oldest[0], d.oldest[1])
}

// overhead is the maximum size of a statement without its outcome, in bytes.
const overhead = 16 << 10

// askSettings reads the settings that every call depends on.
func (s *Store) askSettings(ctx context.Context) error {
	s.maxOutcome = s.dialect.maxOutcome
	if s.dialect.schema != mysqlSchema {
		return s.findHome(ctx)
	}
	var packet, autocommit int
	if err := s.db.QueryRowContext(ctx, "SELECT @@max_allowed_packet, @@autocommit").Scan(&packet, &autocommit); err != nil {
		return err
	}
	if autocommit == 0 {
		return unfit("With autocommit=0, no record would be committed. Leave autocommit out of the DSN and of the server's settings, or set it to 1.")
	}
	most := packet - overhead
	if s.config.unprepared {
		most = packet/2 - overhead // each byte may have to be escaped
	}
	s.maxOutcome = min(s.maxOutcome, max(most, 0))

	variables, err := mysqlVariables(ctx, s.db)
	s.catchUp = catchUpFor(variables)
	return err
}
