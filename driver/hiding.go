package driver

import "context"

// TransactionFinder detects transactions that the application began with the store's client.
// Implement it if that client carries its transactions in contexts.
type TransactionFinder interface {
	// FindTransaction tells idem about a transaction that the application began with the store's
	// client. If ctx carries an open client transaction that the driver hasn't marked yet, it
	// returns a context with a [TransactionKey] value and a hider (see [WithHider]). Otherwise, it
	// returns ctx.
	//
	// idem calls it at the start of every call, regardless of the guarantee. It doesn't contact the
	// store.
	FindTransaction(ctx context.Context) context.Context
}

// txHiderKey is the context key for the innermost hider.
type txHiderKey struct{}

// txHider is one link in a context's list of hiders.
type txHider struct {
	hide  func(context.Context) context.Context
	outer *txHider
}

func innermostTxHider(ctx context.Context) *txHider {
	h, _ := ctx.Value(txHiderKey{}).(*txHider)
	return h
}

// WithHider returns a context that tells idem how to hide a transaction from your database client.
// A function whose outcome is stored separately must not write in that transaction, because a
// rollback would lose its effect. If your client looks up its transaction under a key of its own,
// call WithHider wherever you set [TransactionKey].
//
// The hide function returns a context in which the client can't find this transaction. It must not
// affect other transactions, and may be called more than once. Any hiders already in ctx are kept.
func WithHider(ctx context.Context, hide func(context.Context) context.Context) context.Context {
	return context.WithValue(ctx, txHiderKey{}, &txHider{hide: hide, outer: innermostTxHider(ctx)})
}

// HideTransactions returns a context with no transaction by applying all of ctx's hiders and
// setting the [TransactionKey] value to nil. It returns ctx if there's nothing to hide. The engine
// calls it for AtLeastOnce and AtMostOnce functions.
func HideTransactions(ctx context.Context) context.Context {
	if innermostTxHider(ctx) != nil {
		ctx = context.WithValue(HideOuterTransactions(ctx, ctx), txHiderKey{}, nil)
	}
	if ctx.Value(TransactionKey{}) != nil {
		ctx = context.WithValue(ctx, TransactionKey{}, nil)
	}
	return ctx
}

// HideOuterTransactions applies outer's hiders to ctx, which is derived from outer, leaving any
// transaction that began in between visible. The engine calls it for an ExactlyOnce function that
// didn't join a transaction.
func HideOuterTransactions(ctx, outer context.Context) context.Context {
	for h := innermostTxHider(outer); h != nil; h = h.outer {
		ctx = h.hide(ctx) //nolint:fatcontext // one layer for each transaction
	}
	return ctx
}
