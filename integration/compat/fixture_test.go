package compat_test

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
)

// fixture is the content of a store.
type fixture struct {
	redisContent

	Format    int               `json:"format"`
	Written   time.Time         `json:"written"`
	Schema    []string          `json:"schema,omitempty"`
	Columns   []string          `json:"columns,omitempty"`
	Rows      []string          `json:"rows,omitempty"`      // the values of the columns: NULL, a number, a boolean, or x and hexadecimal bytes
	Documents []string          `json:"documents,omitempty"` // of MongoDB, in canonical Extended JSON
	Items     []string          `json:"items,omitempty"`     // of DynamoDB, in its wire format
	Pairs     map[string]string `json:"pairs,omitempty"`     // of a backend of package idemkv; the values are hexadecimal
	Answers   map[string]report `json:"answers"`
}

// age is how old the records of a fixture are when they have been restored.
const age = time.Minute

var timeColumns = []string{"claimed_at", "lease_end", "ended_at", "purge_at"}

func dial(t *testing.T, place allstores.Place) allstores.Store {
	t.Helper()
	server, err := place.Dial()
	testenv.Must(t, err)
	t.Cleanup(server.Close)
	return server
}

// recordFormat is the format of the records that the checkout and the last release write.
const recordFormat = 2

func dump(t *testing.T, v *version, place allstores.Place) *fixture {
	t.Helper()
	f := &fixture{Format: recordFormat, Written: time.Now().UTC()}
	switch place.Driver {
	case "":
		f.redisContent = dumpRedis(t, place)
		return f
	case mongoDriver:
		f.Documents = dumpMongo(t, place)
		return f
	case dynamoDriver:
		f.Items = dumpDynamo(t, place)
		return f
	case kv:
		f.Pairs = dumpKV(t, place)
		return f
	}

	server := dial(t, place)
	for _, statement := range call[[]string](t, v, "schema", place) {
		f.Schema = append(f.Schema, strings.ReplaceAll(statement, place.Table, "{table}"))
	}
	rows, err := server.DB.Queryx("SELECT * FROM " + place.Table) //nolint:unqueryvet // the columns differ between formats
	testenv.Must(t, err)
	defer rows.Close()
	f.Columns, err = rows.Columns()
	testenv.Must(t, err)

	for rows.Next() {
		values, err := rows.SliceScan()
		testenv.Must(t, err)
		var row []string
		for _, value := range values {
			switch value := value.(type) {
			case nil:
				row = append(row, "NULL")
			case []byte:
				row = append(row, "x"+hex.EncodeToString(value))
			default:
				row = append(row, fmt.Sprint(value))
			}
		}
		f.Rows = append(f.Rows, strings.Join(row, " "))
	}
	testenv.Must(t, rows.Err())
	return f
}

// restore fills an empty store. It changes only the times of the records, so that they have the
// same age in each run.
func (f *fixture) restore(t *testing.T, place allstores.Place) {
	t.Helper()
	shift := time.Since(f.Written) - age
	switch place.Driver {
	case "":
		f.restoreRedis(t, place, f.Format, shift.Microseconds())
	case mongoDriver:
		restoreMongo(t, place, f.Documents, shift)
	case dynamoDriver:
		restoreDynamo(t, place, f.Items, shift)
	case kv:
		restoreKV(t, place, f.Pairs, shift)
	default:
		f.restoreSQL(t, place, shift.Microseconds())
	}
}

func (f *fixture) restoreSQL(t *testing.T, place allstores.Place, shift int64) {
	t.Helper()
	server := dial(t, place)
	for _, statement := range f.Schema {
		server.DB.MustExec(strings.ReplaceAll(statement, "{table}", place.Table))
	}
	for _, row := range f.Rows {
		var blobs []any
		values := strings.Fields(row)
		for i, value := range values {
			if text, ok := strings.CutPrefix(value, "x"); ok {
				values[i] = "?"
				blobs = append(blobs, unhex(t, text))
			} else if at, err := strconv.ParseInt(value, 10, 64); err == nil && slices.Contains(timeColumns, f.Columns[i]) {
				values[i] = strconv.FormatInt(later(at, shift), 10)
			}
		}
		insert := fmt.Sprintf("INSERT INTO %s (%s) VALUES (%s)", place.Table, strings.Join(f.Columns, ", "), strings.Join(values, ", "))
		server.DB.MustExec(server.DB.Rebind(insert), blobs...)
	}
}

// later moves a stored time, which is negated if it says when a call is resumed.
func later(at, shift int64) int64 {
	if at < 0 {
		return at - shift
	}
	return at + shift
}

func unhex(t *testing.T, text string) []byte {
	t.Helper()
	b, err := hex.DecodeString(text)
	testenv.Must(t, err)
	return b
}
