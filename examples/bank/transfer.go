package main

import (
	"context"
	"errors"
	"log/slog"
	"net/http"

	"github.com/gin-gonic/gin"
	"github.com/jackc/pgx/v5"

	idempgx "github.com/idem-go/idem/drivers/pgx"
	"github.com/idem-go/idem/examples/bank/db"
)

var errFunds = errors.New("the balance is too low")

type order struct {
	To    string `binding:"required" json:"to"`
	Cents int64  `binding:"gt=0"     json:"cents"`
}

func postTransfer(c *gin.Context) {
	var o order
	if err := c.ShouldBindJSON(&o); err != nil {
		c.JSON(http.StatusBadRequest, gin.H{"error": err.Error()})
		return
	}

	ctx := c.Request.Context()
	tx, _ := idempgx.Tx(ctx)
	made, err := transfer(ctx, db.New(tx), c.GetString(gin.AuthUserKey), o)
	if err != nil {
		_ = c.Error(err)
		return
	}
	c.JSON(http.StatusCreated, made)
}

func transfer(ctx context.Context, q *db.Queries, from string, o order) (db.Transfer, error) {
	left, err := q.AddToBalance(ctx, db.AddToBalanceParams{Owner: from, Cents: -o.Cents})
	if err != nil {
		return db.Transfer{}, err
	}
	if left < 0 {
		return db.Transfer{}, errFunds
	}

	if _, err := q.AddToBalance(ctx, db.AddToBalanceParams{Owner: o.To, Cents: o.Cents}); err != nil {
		return db.Transfer{}, err
	}
	return q.CreateTransfer(ctx, db.CreateTransferParams{Sender: from, Recipient: o.To, Cents: o.Cents})
}

// answerErrors writes the responses for the errors of all handlers.
func answerErrors(c *gin.Context) {
	c.Next()

	switch last := c.Errors.Last(); {
	case last == nil:
	case errors.Is(last, errFunds):
		c.JSON(http.StatusPaymentRequired, last.JSON())
	case errors.Is(last, pgx.ErrNoRows):
		c.JSON(http.StatusNotFound, gin.H{"error": "there is no such account"})
	default:
		slog.ErrorContext(c, "the request failed", "error", last)
		c.Status(http.StatusInternalServerError)
	}
}
