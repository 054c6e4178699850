package mysql

import (
	"testing"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/scriptdb"
)

func TestFunctionWroteAfterARollbackUnlessItsErrorIsStillTheLastOne(t *testing.T) {
	t.Parallel()
	const deadlock, duplicateKey = 1213, 1062
	lastError := func(code int) scriptdb.Reply { return scriptdb.Row("Error", code, "message") }
	for name, c := range map[string]struct {
		errors               scriptdb.Reply
		afterSavepoint, want bool
	}{
		"no error":                         {scriptdb.Reply{}, false, true},
		"a deadlock":                       {lastError(deadlock), false, false},
		"another error":                    {lastError(duplicateKey), true, true},
		"idem's missing savepoint":         {lastError(noSuchSavepointCode), true, false},
		"the function's missing savepoint": {lastError(noSuchSavepointCode), false, true},
		"a failed query":                   {scriptdb.Reply{Err: errRejected}, false, false},
	} {
		db := scriptdb.Open(t, scriptdb.Script{"BEGIN": {}, "ROLLBACK": {}, "SHOW ERRORS": c.errors})
		tx, err := borrow(t, db).Begin(t.Context(), nil)
		testenv.Must(t, err)
		if got := wroteAfterRollback(t.Context(), tx, c.afterSavepoint); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
		testenv.Must(t, tx.Rollback(t.Context()))
	}
}
