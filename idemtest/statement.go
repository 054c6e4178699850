package idemtest

import (
	"context"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/idemtest/internal/sqltext"
	"github.com/idem-go/idem/internal/driverkit/enlist"
	"github.com/idem-go/idem/internal/driverkit/sqlsim"
)

// statement is a SQL statement on a watched pool.
type statement struct {
	sqltext.Summary

	raw         sqlsim.Statement
	origin      statementOrigin
	enlistedKey driver.Key // set if origin is fromEnlist
}

// statementOrigin says who sent a statement. The store writes in the application's transactions
// too, and those writes must not count as the application's.
type statementOrigin int

const (
	fromApplication statementOrigin = iota
	fromEnlist
	fromIdem // any of the store's other statements
)

// enlistName stands for Enlist's statement in subtests and the timeline.
const enlistName = "Enlist"

// These are context keys.
type (
	originKey      struct{}
	enlistedKeyKey struct{}
)

func withOrigin(ctx context.Context, origin statementOrigin) context.Context {
	return context.WithValue(ctx, originKey{}, origin)
}

func describeStatement(ctx context.Context, raw sqlsim.Statement) statement {
	st := statement{Summary: sqltext.Summarize(raw.Text), raw: raw}
	st.origin, _ = ctx.Value(originKey{}).(statementOrigin)
	if st.origin == fromEnlist {
		st.Name = enlistName
		st.enlistedKey, _ = ctx.Value(enlistedKeyKey{}).(driver.Key)
	}
	return st
}

// canFail reports whether the statement is a fault point. A rollback isn't, because database/sql
// sends some from a goroutine of its own, so they'd come and go between runs.
func (st statement) canFail() bool {
	return st.origin != fromIdem && st.Kind != sqltext.Rollback && st.Kind != sqltext.RollbackToSavepoint
}

// watchedMarks follows the store's work for Enlist, and labels the statements that it sends in the
// application's transaction.
type watchedMarks struct {
	enlist.Marks

	world *world
}

func (m watchedMarks) Add(ctx context.Context, mark enlist.Mark) (bool, error) {
	m.world.update(func() { m.world.sql.enlistCalled = true })
	ctx = context.WithValue(ctx, enlistedKeyKey{}, mark.Key)
	return m.Marks.Add(withOrigin(ctx, fromEnlist), mark)
}

func (m watchedMarks) RollBackIfOpen(ctx context.Context) bool {
	return m.Marks.RollBackIfOpen(withOrigin(ctx, fromIdem))
}

func (m watchedMarks) IsCommitted(ctx context.Context, mark enlist.Mark) (bool, error) {
	committed, err := m.Marks.IsCommitted(ctx, mark)
	m.world.update(func() { m.world.sql.commitLookupFailed = err != nil })
	return committed, err
}

func (m watchedMarks) IsCommittedInTx(ctx context.Context, mark enlist.Mark) (bool, error) {
	return m.Marks.IsCommittedInTx(withOrigin(ctx, fromIdem), mark)
}
