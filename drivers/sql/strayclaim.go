package idemsql

import (
	"context"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/row"
	"github.com/idem-go/idem/drivers/sql/internal/row/param"
	"github.com/idem-go/idem/internal/driverkit/batch"
)

const deleteStrayClaimSQL = `DELETE FROM {table} WHERE scope = :scope AND id = :id AND state = {claimed} AND token = :token AND fence = :fence`

// deleteStrayClaim undoes a batched claim that went to the default tenant's table, because a hook
// began to choose tenants during the batch. The claim would block that tenant's own call with the
// same key. resent is the result of repeating the claim with the caller's context.
//
// A batch only creates records, and no function ran under this one, so deleting it loses nothing.
// Releasing it would leave its input for the wrong tenant to resume.
func (db *database) deleteStrayClaim(ctx context.Context, p *driver.ClaimParams, claimedAt int64, resent *driver.ClaimResult) {
	// Both claims have the same token, so only the fence keeps the statement from deleting the
	// caller's own, whichever table it reaches and however late.
	fence := db.newKeyClaimResult(p, claimedAt).Fence
	if fence == resent.Fence {
		return
	}
	a := row.OwnerArgs(p.Key, p.Token)
	a[param.Fence] = fence
	st := db.dialect.Compile(deleteStrayClaimSQL, db.table.name)

	batch.UndoStrayClaim(ctx, db.log, func(ctx context.Context) error {
		return db.retryWrite(ctx, newRetryBudget(), func() error {
			to, err := db.poolExecutor().unpreparedSender(ctx)
			if err == nil {
				_, err = to.execAndClose(ctx, st.SQL, st.Bind(a))
			}
			return err
		})
	})
}
