package driver

import "context"

// Watcher reports changes to a record.
//
// Deprecated: waiting calls poll, so the engine does not use it.
type Watcher interface {
	Watch(ctx context.Context, p WatchParams) (WatchResult, error)
}

// WatchParams are the parameters for [Watcher]'s Watch method.
//
// Deprecated: see [Watcher].
type WatchParams struct {
	Key     Key
	Changed func()
}

// WatchResult is the result of [Watcher]'s Watch method.
//
// Deprecated: see [Watcher].
type WatchResult struct {
	Stop func()
}

// Classifier classifies the errors of a driver's client.
//
// Deprecated: pass the classifier to idem.WithClassifier.
type Classifier interface {
	Classify(p ClassifyParams) ClassifyResult
}

// ClassifyParams are the parameters for [Classifier]'s Classify method.
//
// Deprecated: see [Classifier].
type ClassifyParams struct {
	Err error
}

// ClassifyResult is the result of [Classifier]'s Classify method.
//
// Deprecated: see [Classifier].
type ClassifyResult struct {
	Kind FailureKind
}

// Announcer reports resolved records.
//
// Deprecated: entries of the local cache expire, so the engine does not use it.
type Announcer interface {
	Announce(ctx context.Context, p AnnounceParams) (AnnounceResult, error)
}

// AnnounceParams are the parameters for [Announcer]'s Announce method.
//
// Deprecated: see [Announcer].
type AnnounceParams struct {
	Resolved func(k Key)
	Missed   func()
}

// AnnounceResult is the result of [Announcer]'s Announce method.
//
// Deprecated: see [Announcer].
type AnnounceResult struct {
	Stop func()
}

// BatchClaimer claims several keys at once.
//
// Deprecated: the engine sends single requests, which a driver may group itself.
type BatchClaimer interface {
	ClaimBatch(ctx context.Context, p ClaimBatchParams) (ClaimBatchResult, error)
}

// ClaimBatchParams are the parameters for [BatchClaimer]'s ClaimBatch method.
//
// Deprecated: see [BatchClaimer].
type ClaimBatchParams struct {
	Claims []ClaimParams
}

// ClaimBatchResult is the result of [BatchClaimer]'s ClaimBatch method.
//
// Deprecated: see [BatchClaimer].
type ClaimBatchResult struct {
	Claims []ClaimAnswer
}

// ClaimAnswer is the response to one request sent through [BatchClaimer].
//
// Deprecated: see [BatchClaimer].
type ClaimAnswer struct {
	Result ClaimResult
	Err    error
}

// BatchCompleter completes several keys at once.
//
// Deprecated: the engine sends single requests, which a driver may group itself.
type BatchCompleter interface {
	CompleteBatch(ctx context.Context, p CompleteBatchParams) (CompleteBatchResult, error)
}

// CompleteBatchParams are the parameters for [BatchCompleter]'s CompleteBatch method.
//
// Deprecated: see [BatchCompleter].
type CompleteBatchParams struct {
	Completions []CompleteParams
}

// CompleteBatchResult is the result of [BatchCompleter]'s CompleteBatch method.
//
// Deprecated: see [BatchCompleter].
type CompleteBatchResult struct {
	Completions []CompleteAnswer
}

// CompleteAnswer is the response to one request sent through [BatchCompleter].
//
// Deprecated: see [BatchCompleter].
type CompleteAnswer struct {
	Result CompleteResult
	Err    error
}

// BatchRenewer renews several keys at once.
//
// Deprecated: the engine sends single requests, which a driver may group itself.
type BatchRenewer interface {
	RenewBatch(ctx context.Context, p RenewBatchParams) (RenewBatchResult, error)
}

// RenewBatchParams are the parameters for [BatchRenewer]'s RenewBatch method.
//
// Deprecated: see [BatchRenewer].
type RenewBatchParams struct {
	Renewals []RenewParams
}

// RenewBatchResult is the result of [BatchRenewer]'s RenewBatch method.
//
// Deprecated: see [BatchRenewer].
type RenewBatchResult struct {
	Renewals []RenewAnswer
}

// RenewAnswer is the response to one request sent through [BatchRenewer].
//
// Deprecated: see [BatchRenewer].
type RenewAnswer struct {
	Result RenewResult
	Err    error
}
