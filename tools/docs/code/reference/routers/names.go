//go:build snippets

package guide

import (
	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
)

var (
	payments    *idem.Operation
	store       *idemsql.Store
	ErrDeclined error
)
