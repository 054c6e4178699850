package driver

import "context"

// TransactionFinder finds transactions that the application has begun with the client of the store. A driver
// implements it if that client carries its transactions in contexts.
type TransactionFinder interface {
	// FindTransaction is called at the start of each call, under every guarantee. If ctx carries an open transaction of
	// the client that the driver has not marked yet, it returns a context with a value for [TransactionKey] and with a
	// hider (see [WithHider]). Otherwise it returns ctx. It sends no request.
	FindTransaction(ctx context.Context) context.Context
}

// txHiderKey is the context key of the innermost hider.
type txHiderKey struct{}

// txHider is an element of the list of hiders in a context.
type txHider struct {
	hide  func(context.Context) context.Context
	outer *txHider
}

func innermostTxHider(ctx context.Context) *txHider {
	h, _ := ctx.Value(txHiderKey{}).(*txHider)
	return h
}

// WithHider returns a context that knows how to remove one transaction from the contexts derived from it. A driver
// calls it wherever it sets [TransactionKey], if its client finds the transaction under another key. Otherwise a
// function whose outcome is stored separately would write in the transaction, and a rollback would lose its effect.
//
// hide returns a context in which the client does not find this transaction. It must leave any other transaction
// alone, and may be called more than once. The hiders that ctx already has are kept.
func WithHider(ctx context.Context, hide func(context.Context) context.Context) context.Context {
	return context.WithValue(ctx, txHiderKey{}, &txHider{hide: hide, outer: innermostTxHider(ctx)})
}

// HideTransactions returns a context that carries no transaction: it applies all hiders of ctx, and sets the value of
// [TransactionKey] to nil. If there is nothing to hide, it returns ctx. The engine calls it for the functions of
// AtLeastOnce and AtMostOnce operations.
func HideTransactions(ctx context.Context) context.Context {
	if innermostTxHider(ctx) != nil {
		ctx = context.WithValue(HideOuterTransactions(ctx, ctx), txHiderKey{}, nil)
	}
	if ctx.Value(TransactionKey{}) != nil {
		ctx = context.WithValue(ctx, TransactionKey{}, nil)
	}
	return ctx
}

// HideOuterTransactions applies the hiders of outer to ctx, which is derived from outer. A transaction that has begun
// in between stays visible. The engine calls it for an ExactlyOnce function that has not joined a transaction.
func HideOuterTransactions(ctx, outer context.Context) context.Context {
	for h := innermostTxHider(outer); h != nil; h = h.outer {
		ctx = h.hide(ctx) //nolint:fatcontext // one layer for each transaction
	}
	return ctx
}
