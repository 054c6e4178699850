package idemredis

import (
	"context"
	"errors"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/failure"
)

// Classify returns the kind of an error of a database or its client, or KindUnknown.
//
// Deprecated: every operation knows these errors; see idem.Operation.Classify.
func Classify(err error) driver.FailureKind { return failure.Classify(err) }

// Classify calls the function [Classify].
//
// Deprecated: see [Classify].
func (*Store) Classify(p driver.ClassifyParams) driver.ClassifyResult {
	return driver.ClassifyResult{Kind: Classify(p.Err)}
}

// Announce returns [errors.ErrUnsupported].
//
// Deprecated: entries of the local cache expire; see idem.LocalCacheAge.
func (*Store) Announce(context.Context, driver.AnnounceParams) (driver.AnnounceResult, error) {
	return driver.AnnounceResult{Stop: func() {}}, errors.ErrUnsupported
}

// Watch returns [errors.ErrUnsupported].
//
// Deprecated: waiting calls poll; see idem.WithWait.
func (*Store) Watch(context.Context, driver.WatchParams) (driver.WatchResult, error) {
	return driver.WatchResult{Stop: func() {}}, errors.ErrUnsupported
}

// ClaimBatch sends the requests one after the other.
//
// Deprecated: call [Store.Claim] concurrently.
func (s *Store) ClaimBatch(ctx context.Context, p driver.ClaimBatchParams) (driver.ClaimBatchResult, error) {
	answers := make([]driver.ClaimAnswer, len(p.Claims))
	for i, request := range p.Claims {
		answers[i].Result, answers[i].Err = s.Claim(ctx, request)
	}
	return driver.ClaimBatchResult{Claims: answers}, nil
}

// CompleteBatch sends the requests one after the other.
//
// Deprecated: call [Store.Complete] concurrently.
func (s *Store) CompleteBatch(ctx context.Context, p driver.CompleteBatchParams) (driver.CompleteBatchResult, error) {
	answers := make([]driver.CompleteAnswer, len(p.Completions))
	for i, request := range p.Completions {
		answers[i].Result, answers[i].Err = s.Complete(ctx, request)
	}
	return driver.CompleteBatchResult{Completions: answers}, nil
}

// RenewBatch sends the requests one after the other.
//
// Deprecated: call [Store.Renew] concurrently.
func (s *Store) RenewBatch(ctx context.Context, p driver.RenewBatchParams) (driver.RenewBatchResult, error) {
	answers := make([]driver.RenewAnswer, len(p.Renewals))
	for i, request := range p.Renewals {
		answers[i].Result, answers[i].Err = s.Renew(ctx, request)
	}
	return driver.RenewBatchResult{Renewals: answers}, nil
}
