// Package imports loads many rows into a database, so that a rerun after a crash or an edit ends
// with each row exactly once. Copy [InChunks] as it is, and adapt payments.go and
// postgres.go or mysql.go to your table.
package imports

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
)

// ChunkSize is the number of rows in each transaction.
const ChunkSize = 5000

// Row is a row of the file. Its ID is its key in your table.
type Row interface{ RowID() string }

// InChunks calls insert for each chunk of rows that the import with this name hasn't committed yet,
// and stops at the first error. op must be ExactlyOnce. The chunks are compared as JSON, so a row's
// text must be valid UTF-8, and its fields must be exported and have no `json:"-"` tag.
//
// It imports nothing if any row's ID is blank or repeated, because the table would keep only one of
// two equal payments.
//
// insert must ignore a row that's already in the table, because it receives that row again if an
// edit moves the chunks, or if a rerun comes after the operation's retention.
func InChunks[R Row](ctx context.Context, op *idem.Operation, name string, rows []R, insert func(context.Context, *sqlx.Tx, []R) error) error {
	if err := checkIDs(rows); err != nil {
		return err
	}

	imported := 0
	for chunk := range slices.Chunk(rows, ChunkSize) {
		// The key comes from the contents. With a position as the key, a row that an edit moved into a
		// finished chunk would be skipped.
		hash := sha256.New()
		if err := json.NewEncoder(hash).Encode(chunk); err != nil {
			return err
		}

		insertChunk := idemsql.InTx(func(ctx context.Context, tx *sqlx.Tx) (int, error) { return len(chunk), insert(ctx, tx, chunk) })
		_, err := idem.Execute(ctx, hex.EncodeToString(hash.Sum(nil)), insertChunk, idem.On(op), idem.WithScope(name),
			// The hash would miss invalid UTF-8 and unexported fields, which these refuse.
			idem.WithFingerprint(chunk), idem.WithFingerprint(chunk[0]))
		if err != nil {
			return fmt.Errorf("the import stopped after %d rows: %w", imported, err)
		}
		imported += len(chunk)
	}
	return nil
}

func checkIDs[R Row](rows []R) error {
	positions := make(map[string]int, len(rows))
	for i, row := range rows {
		id := row.RowID()
		if strings.TrimSpace(id) == "" {
			return fmt.Errorf("the import did not start because row %d has no ID; give it one that stays the same in every file", i+1)
		}
		if !utf8.ValidString(id) {
			return fmt.Errorf("the import did not start because row %d has the ID %q, which isn't UTF-8; convert the file", i+1, id)
		}
		if first, isRepeated := positions[id]; isRepeated {
			return fmt.Errorf("the import did not start because rows %d and %d have the ID %q; delete the later row if it's a copy, "+
				"and otherwise give it an ID that stays the same in every file", first, i+1, id)
		}
		positions[id] = i + 1
	}
	return nil
}
