//go:build snippets

package guide

import (
	"context"
	"database/sql"
	"strings"

	idemsql "github.com/idem-go/idem/drivers/sql"
)

var (
	ctx   context.Context
	db    *sql.DB
	store *idemsql.Store
)
