package mysql

import (
	"strings"

	"github.com/idem-go/idem/drivers/sql/internal/dialect"
)

// Vitess is the dialect of Vitess and PlanetScale: that of MySQL, without ExactlyOnce. Even an unsharded keyspace cannot
// have that guarantee, because the named locks of a transaction stay on the pooled connections of Vitess, where they make
// a retry look like the duplicate of a running call.
var Vitess = func() dialect.Dialect {
	d := Dialect
	d.Recognises = func(version string) (bool, error) { return isVitess(version), nil }
	d.WhyNoExactlyOnce = "Vitess and PlanetScale do not release key locks, and commit one shard at a time, " +
		"which can store the outcome but lose the function's writes"
	return d
}()

func isVitess(version string) bool {
	version = strings.ToLower(version)
	return strings.Contains(version, "vitess") || strings.Contains(version, "planetscale")
}
