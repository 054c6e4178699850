// Package imports loads many rows into a database, so that a rerun after a crash or an edit ends
// with each row exactly once. Copy [InChunks] as it is, and adapt payments.go to your table.
package imports

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
)

// ChunkSize is the number of rows in each transaction.
const ChunkSize = 5000

// InChunks calls insert for each chunk of rows that the import with this name hasn't committed yet,
// and stops at the first error. op must be ExactlyOnce. The chunks are compared as JSON, so a row's
// text must be valid UTF-8, and its fields must be exported and have no `json:"-"` tag.
//
// insert must ignore a row that's already in the table, because it receives that row again if an
// edit moves the chunks, or if a rerun comes after the operation's retention.
func InChunks[Row any](ctx context.Context, op *idem.Operation, name string, rows []Row, insert func(context.Context, *sqlx.Tx, []Row) error) error {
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
