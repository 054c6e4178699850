package main

import (
	"context"
	"errors"
	"log/slog"
	"net/http"

	"github.com/gin-gonic/gin"
	"github.com/jackc/pgx/v5"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/transports/idemgin"
	"github.com/idem-go/idem/transports/idemhttp"
)

func user(c *gin.Context) string { return c.GetString(gin.AuthUserKey) }

func (b *bank) routes(balanceOf func(ctx context.Context, owner string) (int64, error)) (http.Handler, error) {
	protect, err := idemhttp.New(b.ledger, idemgin.WithPrincipal(func(c *gin.Context) (string, error) { return user(c), nil }))
	if err != nil {
		return nil, err
	}

	app := gin.New()
	app.Use(gin.Recovery(), answerErrors, gin.BasicAuth(gin.Accounts{"ada": "demo", "bob": "demo"}))
	app.POST("/transfers", idemgin.Middleware(protect), b.postTransfer)
	app.POST("/payouts", b.postPayout)
	app.GET("/balance", func(c *gin.Context) {
		cents, err := balanceOf(c.Request.Context(), user(c))
		answer(c, http.StatusOK, cents, err)
	})
	return app, nil
}

func (b *bank) postTransfer(c *gin.Context) {
	if o, ok := readOrder(c); ok {
		made, err := b.transfer(c.Request.Context(), user(c), o)
		answer(c, http.StatusCreated, made, err)
	}
}

func (b *bank) postPayout(c *gin.Context) {
	if o, ok := readOrder(c); ok {
		made, err := b.payOutOnce(c.Request.Context(), payout{From: user(c), Key: c.GetHeader("Idempotency-Key"), Order: o})
		answer(c, http.StatusCreated, made, err)
	}
}

func readOrder(c *gin.Context) (o order, ok bool) {
	if err := c.ShouldBindJSON(&o); err != nil {
		refuse(c, http.StatusBadRequest, err.Error())
		return o, false
	}
	return o, true
}

func answer[T any](c *gin.Context, status int, body T, err error) {
	if err != nil {
		_ = c.Error(err)
		return
	}
	c.JSON(status, body)
}

func refuse(c *gin.Context, status int, reason string) { c.JSON(status, gin.H{"error": reason}) }

// answerErrors turns every handler's errors into responses.
func answerErrors(c *gin.Context) {
	c.Next()

	switch last := c.Errors.Last(); {
	case last == nil:
	case errors.Is(last, errFunds), errors.Is(last, errDeclined):
		c.JSON(http.StatusPaymentRequired, last.JSON())
	case errors.Is(last, pgx.ErrNoRows):
		refuse(c, http.StatusNotFound, "account not found")
	case errors.Is(last, idem.ErrInvalidKey):
		refuse(c, http.StatusBadRequest, "send a unique key in the Idempotency-Key header")
	case errors.Is(last, idem.ErrMismatch):
		refuse(c, http.StatusUnprocessableEntity, "this key belongs to another order")
	default:
		slog.ErrorContext(c, "request failed", "error", last)
		c.Header("Retry-After", "1")
		refuse(c, http.StatusServiceUnavailable, "the request may have taken effect; retry with the same key")
	}
}
