package imports

import "fmt"

// Payment is a row of a bank's statement.
type Payment struct {
	ID      string // the bank's own, because a line number changes when the file is edited
	Account string
	Cents   int64
}

// RowID implements [Row].
func (p Payment) RowID() string { return p.ID }

func changedPaymentsError(ids []string) error {
	return fmt.Errorf("the payments %q differ from earlier ones with the same IDs; restore those rows, and add each correction with a new ID", ids)
}
