package classification_test

import (
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/lib/pq"

	"github.com/idem-go/idem/internal/failure"
)

func TestWraparoundStopIsNotMistakenForOversizedData(t *testing.T) {
	t.Parallel()
	for routine, want := range map[string]failure.Kind{
		"GetNewTransactionId":  failure.Full,
		"GetNewMultiXactId":    failure.Full,
		"_bt_check_third_page": failure.TooLarge,
	} {
		for _, err := range []error{&pq.Error{Code: "54000", Routine: routine}, &pgconn.PgError{Code: "54000", Routine: routine}} {
			if got := failure.Postgres(err); got != want {
				t.Errorf("%T from %s: got %v, want %v", err, routine, got, want)
			}
		}
	}
}
