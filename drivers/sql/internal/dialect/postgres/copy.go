package postgres

import (
	"cmp"
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"encoding/hex"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"sync"

	"github.com/idem-go/idem/drivers/sql/internal/row"
	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
	"github.com/idem-go/idem/internal/failure"
)

var copyTexts = sync.Pool{New: func() any { return new(copyText) }}

// copyRows uses COPY, for which database/sql has no method, so it works only with lib/pq and pgx.
func copyRows(ctx context.Context, conn *sql.Conn, table string, rows []row.Whole) error {
	return conn.Raw(func(client any) error {
		statement := "COPY " + table + " (" + row.AllColumns + ") FROM STDIN"
		for range sqlconn.MaxWrappers {
			switch {
			case client == nil:
			case failure.DeclaredIn(client, "github.com/lib/pq"):
				return copyWithPq(ctx, client, statement, encodeForCopy(rows))
			case failure.DeclaredIn(client, "github.com/jackc/pgx/v5/stdlib"):
				return copyWithPgx(ctx, client, statement, encodeForCopy(rows))
			default:
				client = sqlconn.Unwrap(client)
			}
		}
		return errors.ErrUnsupported
	})
}

func copyWithPq(ctx context.Context, client any, statement, lines string) error {
	preparer, ok := client.(sqldriver.ConnPrepareContext)
	if !ok {
		return errors.ErrUnsupported
	}
	prepared, err := preparer.PrepareContext(ctx, statement)
	if err != nil {
		return err
	}
	err = errors.ErrUnsupported
	if stream, ok := prepared.(interface {
		CopyData(ctx context.Context, line string) (sqldriver.Result, error)
	}); ok {
		_, err = stream.CopyData(ctx, lines)
	}
	return cmp.Or(err, prepared.Close()) // Close ends the data, and returns the server's response
}

// copyWithPgx calls client.Conn().PgConn().CopyFrom. It uses reflection because the package must not import pgx.
func copyWithPgx(ctx context.Context, client any, statement, lines string) (err error) {
	defer func() {
		if p := recover(); p != nil { // reflect panics if a method is missing
			err = fmt.Errorf("%w: %v", errors.ErrUnsupported, p)
		}
	}()
	native := reflect.ValueOf(client).MethodByName("Conn").Call(nil)[0].MethodByName("PgConn").Call(nil)[0]
	args := []reflect.Value{reflect.ValueOf(ctx), reflect.ValueOf(strings.NewReader(lines)), reflect.ValueOf(statement)}
	err, _ = reflect.TypeAssert[error](native.MethodByName("CopyFrom").Call(args)[1])
	return err
}

// encodeForCopy returns the rows in COPY's text format, which is the only one that lib/pq sends. It leaves
// out the last newline, which is optional.
func encodeForCopy(rows []row.Whole) string {
	text := copyTexts.Get().(*copyText) //nolint:forcetypeassert // the pool has nothing else
	defer copyTexts.Put(text)
	text.b = text.b[:0]
	for i := range rows {
		rows[i].Visit(text)
		text.b[len(text.b)-1] = '\n'
	}
	return string(text.b[:max(len(text.b)-1, 0)])
}

// copyText is a [row.Visitor] that ends each value with a tab.
type copyText struct{ b []byte }

const copyNull = "\\N\t"

func (t *copyText) Bytes(b []byte) {
	switch {
	case b == nil:
		t.b = append(t.b, copyNull...)
	case needsNoEscape(b):
		t.b = append(append(t.b, b...), '\t')
	default:
		t.b = append(hex.AppendEncode(append(t.b, `\\x`...), b), '\t')
	}
}

// needsNoEscape is true for most keys and owners, which are then half as long as in hexadecimal.
func needsNoEscape(b []byte) bool {
	for _, c := range b {
		if c < ' ' || c > '~' || c == '\\' {
			return false
		}
	}
	return true
}

func (t *copyText) Number(n int64) {
	if n == row.Forever {
		t.b = append(t.b, copyNull...)
	} else {
		t.b = append(strconv.AppendInt(t.b, n, 10), '\t')
	}
}

func (t *copyText) Bool(b bool) { t.b = append(strconv.AppendBool(t.b, b), '\t') }
