//go:build format1

package main

import (
	"context"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/transports/idemqueue"
)

var (
	ofThisVersion  map[string]scenario
	scopeOfWrapped []idem.KeyOption
)

func newSQL(_ context.Context, db *sqlx.DB, table idemsql.Option) *idemsql.Store {
	return value(idemsql.New(db, table))
}

func schema(d idemsql.Dialect, table idemsql.Option) []string { return value(idemsql.Schema(d, table)) }

func wrap(op *idem.Operation, pay payFunc) payFunc {
	return value(idem.Wrap(op, keyOf, pay, idem.WithInputFingerprint()))
}

func batchHandler(op *idem.Operation, handle func(context.Context, string) error) func(context.Context, []string) []idemqueue.Decision {
	return value(idemqueue.BatchHandler(op, keyOf, handle, idem.WithInputFingerprint()))
}
