package sqlview

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"reflect"

	"github.com/idem-go/idem/internal/driverkit/sqlsim"
)

// rows is a query's complete result. Because it's read up front, a crash never finds the real
// connection busy.
type rows struct {
	conn    *conn
	columns []*sql.ColumnType
	current []any
	unread  [][]any
}

func (c *conn) readAll(ctx context.Context, from sender, s sqlsim.Statement) (*rows, error) {
	source, err := from.QueryContext(ctx, s.Text, s.Args...)
	if err != nil {
		return nil, err
	}
	defer source.Close()

	columns, err := source.ColumnTypes()
	if err != nil {
		return nil, err
	}
	all := &rows{conn: c, columns: columns}
	for source.Next() {
		row, targets := make([]any, len(columns)), make([]any, len(columns))
		for i := range row {
			targets[i] = &row[i]
		}
		if err := source.Scan(targets...); err != nil {
			return nil, err
		}
		all.unread = append(all.unread, row)
	}
	return all, source.Err()
}

func (r *rows) Columns() []string {
	names := make([]string, len(r.columns))
	for i, c := range r.columns {
		names[i] = c.Name()
	}
	return names
}

var _ driver.RowsColumnScanner = (*rows)(nil)

func (r *rows) NextRow() error {
	if len(r.unread) == 0 {
		return io.EOF
	}
	r.current, r.unread = r.unread[0], r.unread[1:]
	return nil
}

func (r *rows) ScanColumn(scanCtx driver.ScanContext, i int, dest any) error {
	if needsClient(dest) {
		if isPgx, err := r.conn.scanWithPgx(r.columns[i], r.current[i], dest); isPgx || err != nil {
			return err
		}
	}
	return sql.ConvertAssign(scanCtx, dest, r.current[i])
}

// Next is never called, because database/sql prefers NextRow.
func (*rows) Next([]driver.Value) error { return errors.ErrUnsupported }

func (*rows) Close() error { return nil }

// ORMs use the column types to scan rows and to migrate tables.

func (r *rows) ColumnTypeDatabaseTypeName(i int) string        { return r.columns[i].DatabaseTypeName() }
func (r *rows) ColumnTypeScanType(i int) reflect.Type          { return r.columns[i].ScanType() }
func (r *rows) ColumnTypeLength(i int) (length int64, ok bool) { return r.columns[i].Length() }
func (r *rows) ColumnTypeNullable(i int) (nullable, ok bool)   { return r.columns[i].Nullable() }

func (r *rows) ColumnTypePrecisionScale(i int) (precision, scale int64, ok bool) {
	return r.columns[i].DecimalSize()
}
