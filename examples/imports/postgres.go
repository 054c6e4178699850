package imports

import (
	"context"

	"github.com/jmoiron/sqlx"
	"github.com/lib/pq"
)

// Schema creates the tables on PostgreSQL.
const Schema = `
	CREATE TABLE payments (id text PRIMARY KEY, account text NOT NULL, cents bigint NOT NULL);
	CREATE TABLE balances (account text PRIMARY KEY, cents bigint NOT NULL)`

const (
	fileRows = "unnest($1::text[], $2::text[], $3::bigint[]) AS file (id, account, cents)"

	// The balances count only the rows that were really added, rather than the whole chunk.
	insertAndCredit = `
		WITH added AS (
			INSERT INTO payments SELECT id, account, cents FROM ` + fileRows + `
			ON CONFLICT (id) DO NOTHING RETURNING account, cents
		), credited AS (
			INSERT INTO balances SELECT account, sum(cents) FROM added GROUP BY account ORDER BY account
			ON CONFLICT (account) DO UPDATE SET cents = balances.cents + excluded.cents
		)
		SELECT count(*) FROM added`

	selectChanged = `
		SELECT id FROM ` + fileRows + ` JOIN payments USING (id)
		WHERE (payments.account, payments.cents) <> (file.account, file.cents) LIMIT 10`
)

// InsertPayments stores the payments that are new, and credits their accounts. It refuses a payment
// whose ID is already stored with other values, which would otherwise be dropped in silence.
func InsertPayments(ctx context.Context, tx *sqlx.Tx, payments []Payment) error {
	ids, accounts, cents := make(pq.StringArray, len(payments)), make(pq.StringArray, len(payments)), make(pq.Int64Array, len(payments))
	for i, p := range payments {
		ids[i], accounts[i], cents[i] = p.ID, p.Account, p.Cents
	}

	var added int
	if err := tx.GetContext(ctx, &added, insertAndCredit, ids, accounts, cents); err != nil || added == len(payments) {
		return err
	}

	var changed []string
	if err := tx.SelectContext(ctx, &changed, selectChanged, ids, accounts, cents); err != nil || len(changed) == 0 {
		return err
	}
	return changedPaymentsError(changed)
}
