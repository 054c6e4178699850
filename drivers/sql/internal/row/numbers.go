package row

import (
	"database/sql"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/idem-go/idem/driver"
)

// Columns returns the destinations for scanning the columns of {record}.
func (r *Record) Columns() []any {
	return []any{numbers{r}, &r.Token, &r.Fingerprint, &r.Owner, &r.Outcome}
}

// Numbers returns the destination for scanning {numbers}.
func (r *Record) Numbers() sql.Scanner { return numbers{r} }

// ScanKeyed returns a function that scans a key and its {record}, and passes them to f. unit is [Record.Unit].
func ScanKeyed(unit time.Duration, f func(driver.Key, *Record)) func(scan func(...any) error) error {
	return func(scan func(...any) error) error {
		var scope, id []byte // pgx cannot scan a bytea into a string
		r := &Record{Unit: unit}
		err := scan(append([]any{&scope, &id}, r.Columns()...)...)
		if err == nil {
			f(driver.Key{Scope: string(scope), ID: string(id)}, r)
		}
		return err
	}
}

// numbers scans all numbers of a record from one column of text. With a column for each number, most of the time of a
// read would be spent on handling those columns.
type numbers struct{ *Record }

// Scan implements [sql.Scanner]. It returns no error if a number cannot be read, because the format of the record has
// to be checked first. It sets garbled instead.
func (n numbers) Scan(src any) error {
	var text string
	switch src := src.(type) {
	case string:
		text = src
	case []byte:
		text = string(src)
	}
	r := n.Record
	f := fields{rest: text}
	r.Format = f.number()
	r.State = driver.State(f.small())
	r.Guarantee = driver.Guarantee(f.small())
	r.OnLapse = driver.OnLapse(f.small())
	r.Fence, r.Generation, r.Attempt = f.number(), f.number(), int(f.number())
	r.TookOver = f.number() != 0
	r.ClaimedAt = f.number()
	r.LeaseEnd, r.EndedAt = f.nullable(), f.nullable()
	r.Retention = f.nullable()
	r.Tombstone, r.marks = splitMarks(f.nullable())
	r.Now = f.number()
	r.Garbled = f.bad || f.rest != ""
	return nil
}

// fields parses a list of space-separated numbers. An empty field means NULL.
type fields struct {
	rest string
	bad  bool // a field was not a number
}

func (f *fields) nullable() sql.NullInt64 {
	var field string
	field, f.rest, _ = strings.Cut(f.rest, " ")
	if field == "" {
		return sql.NullInt64{}
	}
	n, err := strconv.ParseInt(field, 10, 64)
	f.bad = f.bad || err != nil
	return sql.NullInt64{Int64: n, Valid: true}
}

func (f *fields) number() int64 {
	n := f.nullable()
	f.bad = f.bad || !n.Valid
	return n.Int64
}

// small returns the next field as a uint8, or 0 if it does not fit. It is used for fields that are never 0 in a valid
// record.
func (f *fields) small() uint8 {
	if n := f.nullable().Int64; n > 0 && n <= math.MaxUint8 {
		return uint8(n)
	}
	return 0
}
