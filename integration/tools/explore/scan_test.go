package explore_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"net/netip"
	"reflect"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/idemtest"
	"github.com/idem-go/idem/internal/testenv"
)

// Every value is scanned into every destination, so most pairs check that the view fails where the client does.
func TestViewScansExactlyWhatTheClientDoes(t *testing.T) {
	t.Parallel()
	values := []string{
		"ARRAY['gift', 'a \"b\",c', '']", "ARRAY[1, NULL]", "ARRAY[[1, 2], [3, 4]]", "ARRAY[1.5]::float8[]", "'{}'::text[]", "NULL::text[]",
		"ARRAY['2027-01-02T03:04:05.678Z']::timestamptz[]", `ARRAY['\x00ff']::bytea[]`, "ARRAY['6ba7b810-9dad-11d1-80b4-00c04fd430c8']::uuid[]",
		`'{"Cents":500}'::jsonb`, `'["a"]'::json`, "'null'::jsonb", "NULL::jsonb", "'6ba7b810-9dad-11d1-80b4-00c04fd430c8'::uuid",
		"int4range(1, 5)", "'10.0.0.0/8'::cidr", "interval '1 hour'", "''::text", "7::int8", `'\x00ff'::bytea`, "'2027-01-02'::date",
	}
	var destinations []reflect.Type
	for _, zero := range []any{
		[]string{}, []*int32{}, [][]int64{}, []float64{}, [2]int{}, [16]byte{}, [][16]byte{}, []time.Time{}, [][]byte{}, &[]string{},
		map[string]any{}, struct{ Cents int }{}, &struct{ Cents int }{}, pgtype.Array[string]{}, pgtype.FlatArray[byte]{},
		pgtype.Range[pgtype.Int4]{}, netip.Prefix{}, json.RawMessage{}, []byte{}, "", 0, time.Duration(0), time.Time{}, sql.NullString{},
	} {
		destinations = append(destinations, reflect.TypeOf(zero))
	}

	for _, s := range []server{postgresOnPgx, postgresOnPq} {
		t.Run(s.String(), func(t *testing.T) {
			t.Parallel()
			db := s.newDatabase(t).db
			for _, value := range values {
				destinations := destinations
				if value == "NULL::text[]" { // for a destination that doesn't fit, pgx tries its other types in random order
					destinations = destinations[:1]
				}
				want := scanInto(t.Context(), db, value, destinations)
				idemtest.Explore(t, func(p *idemtest.Process) idemtest.Call {
					view := p.DB(db)
					op, err := idem.New("orders", p.Store(), idem.AtLeastOnce)
					testenv.Must(t, err)
					return idemtest.Do(func(ctx context.Context) error {
						return idem.Do(ctx, "k", func(ctx context.Context) error {
							for i, got := range scanInto(ctx, view, value, destinations) {
								if !reflect.DeepEqual(got, want[i]) {
									t.Errorf("%s into %v: got %#v, want %#v", value, destinations[i], got, want[i])
								}
							}
							return nil
						}, idem.On(op))
					})
				})
			}
		})
	}
}

// scanInto returns the value as each of the types, or nil where that fails. It returns nothing if the query does.
func scanInto(ctx context.Context, db *sql.DB, value string, types []reflect.Type) (scanned []any) {
	rows, err := db.QueryContext(ctx, "SELECT "+value+" FROM generate_series(1, $1)", len(types))
	if err != nil {
		return nil
	}
	defer rows.Close()
	for i := 0; rows.Next(); i++ {
		var got any
		if dest := reflect.New(types[i]); rows.Scan(dest.Interface()) == nil {
			got = dest.Elem().Interface()
		}
		scanned = append(scanned, got)
	}
	if rows.Err() != nil {
		return nil
	}
	return scanned
}
