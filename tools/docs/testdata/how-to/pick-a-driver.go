package guide

import (
	"context"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
)

func sendMail(context.Context) error
func pay(context.Context) error
func insertOrder(context.Context, *sqlx.Tx) (int64, error)
func payOut(context.Context) (string, error)

var (
	ctx      context.Context
	registry *idem.Registry
	err      error
)
