package idemsql

import (
	"database/sql"
	"math"
	"strconv"
	"strings"

	"github.com/idem-go/idem/driver"
)

// columns returns the destinations for scanning the columns of {record}.
func (r *record) columns() []any {
	return []any{numbers{r}, &r.token, &r.fingerprint, &r.owner, &r.outcome}
}

// numbers scans all numbers of a record from one column of text. With a column for each number, most of the time of a
// read would be spent on handling those columns.
type numbers struct{ *record }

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
	r := n.record
	f := fields{rest: text}
	r.format = f.number()
	r.state = driver.State(f.small())
	r.guarantee = driver.Guarantee(f.small())
	r.onLapse = driver.OnLapse(f.small())
	r.fence, r.generation, r.attempt = f.number(), f.number(), int(f.number())
	r.tookOver = f.number() != 0
	r.claimedAt = f.number()
	r.leaseEnd, r.endedAt = f.nullable(), f.nullable()
	r.retention = f.nullable()
	r.tombstone, r.marks = splitMarks(f.nullable())
	r.now = f.number()
	r.garbled = f.bad || f.rest != ""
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
