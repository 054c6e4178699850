package imports

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"

	"github.com/jmoiron/sqlx"
)

// MySQLSchema creates the tables on MySQL or MariaDB. The keys are binary, because a text column
// usually ignores case, accents, and trailing spaces, so "b-1" would be dropped as a copy of "B-1".
func MySQLSchema() []string {
	return []string{
		`CREATE TABLE payments (id varbinary(255) PRIMARY KEY, account varbinary(255) NOT NULL, cents bigint NOT NULL, added_by binary(26))`,
		`CREATE TABLE balances (account varbinary(255) PRIMARY KEY, cents bigint NOT NULL)`,
	}
}

// InsertMySQLPayments is like [InsertPayments] for MySQL and MariaDB.
func InsertMySQLPayments(ctx context.Context, tx *sqlx.Tx, payments []Payment) error {
	// MySQL doesn't report which rows a statement added, so each one is marked with this attempt.
	attempt := rand.Text()
	ids, values := make([]any, 0, len(payments)), make([]any, 0, 4*len(payments))
	for _, p := range payments {
		ids, values = append(ids, p.ID), append(values, p.ID, p.Account, p.Cents, attempt)
	}
	insert := "INSERT INTO payments (id, account, cents, added_by) VALUES " + repeated("(?, ?, ?, ?)", len(payments)) +
		" ON DUPLICATE KEY UPDATE id = id"
	if _, err := tx.ExecContext(ctx, insert, values...); err != nil {
		return err
	}

	// Without FOR UPDATE, an older snapshot could hide the rows that a concurrent import added.
	var stored []storedPayment
	read := "SELECT id, account, cents, added_by <=> ? AS is_new FROM payments FORCE INDEX (PRIMARY) WHERE id IN (" +
		repeated("?", len(ids)) + ") FOR UPDATE"
	if err := tx.SelectContext(ctx, &stored, read, append([]any{attempt}, ids...)...); err != nil {
		return err
	}
	if err := checkStored(payments, stored); err != nil {
		return err
	}
	return credit(ctx, tx, slices.DeleteFunc(stored, func(p storedPayment) bool { return !p.IsNew }))
}

type storedPayment struct {
	ID      string `db:"id"`
	Account string `db:"account"`
	Cents   int64  `db:"cents"`
	IsNew   bool   `db:"is_new"`
}

// checkStored compares in Go, so that it also notices a column that merged or shortened the IDs.
func checkStored(payments []Payment, stored []storedPayment) error {
	byID := make(map[string]Payment, len(stored))
	for _, p := range stored {
		byID[p.ID] = Payment{ID: p.ID, Account: p.Account, Cents: p.Cents}
	}

	var changed []string
	for _, p := range payments {
		found, ok := byID[p.ID]
		if !ok {
			return fmt.Errorf("the table cannot keep the ID %q as it is; make payments.id a varbinary column that's long enough", p.ID)
		}
		if found != p {
			changed = append(changed, p.ID)
		}
	}
	if len(changed) > 0 {
		return changedPaymentsError(changed[:min(len(changed), 10)])
	}
	return nil
}

func credit(ctx context.Context, tx *sqlx.Tx, added []storedPayment) error {
	if len(added) == 0 {
		return nil
	}
	// Concurrent imports would deadlock if they locked the accounts in different orders.
	slices.SortFunc(added, func(a, b storedPayment) int { return strings.Compare(a.Account, b.Account) })
	var values []any
	for _, p := range added {
		values = append(values, p.Account, p.Cents)
	}
	upsert := "INSERT INTO balances VALUES " + repeated("(?, ?)", len(added)) + " ON DUPLICATE KEY UPDATE cents = cents + VALUES(cents)"
	_, err := tx.ExecContext(ctx, upsert, values...)
	return err
}

func repeated(placeholders string, n int) string {
	return strings.Join(slices.Repeat([]string{placeholders}, n), ", ")
}
