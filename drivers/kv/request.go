package idemkv

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/idem-go/idem/internal/base/parallel"
	"github.com/idem-go/idem/internal/base/wait"
)

const (
	pageSize            = 256 // how many keys a scan asks for
	maxConcurrentVisits = 16  // how many records a search or a purge handles at the same time
)

// timeLimitedBackend wraps the user's Backend, giving each request a time limit and adding context
// to its error.
type timeLimitedBackend struct{ backend Backend }

// callWithTimeout calls send unless ctx is already done. It makes sure that the error wraps ctx's
// error, which not every client does.
func callWithTimeout(ctx context.Context, method string, send func(context.Context) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, wait.Longest)
	defer cancel()

	err := send(limited)
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil && !errors.Is(err, ctx.Err()):
		return fmt.Errorf("idemkv: %s: %w: %w", method, ctx.Err(), err)
	}
	return fmt.Errorf("idemkv: %s: %w", method, err)
}

func (b timeLimitedBackend) get(ctx context.Context, key string) (value []byte, revision string, err error) {
	err = callWithTimeout(ctx, "Get", func(ctx context.Context) (err error) {
		value, revision, err = b.backend.Get(ctx, key)
		if err == nil && revision == "" && len(value) > 0 {
			return errors.New("backend bug: Get returned a value without a revision")
		}
		return err
	})
	return value, revision, err
}

func (b timeLimitedBackend) put(ctx context.Context, key string, value []byte, revision string) (newRevision string, written bool, err error) {
	err = callWithTimeout(ctx, "Put", func(ctx context.Context) (err error) {
		newRevision, written, err = b.backend.Put(ctx, key, value, revision)
		return err
	})
	return newRevision, written, err
}

func (b timeLimitedBackend) delete(ctx context.Context, key, revision string) (deleted bool, err error) {
	err = callWithTimeout(ctx, "Delete", func(ctx context.Context) (err error) {
		deleted, err = b.backend.Delete(ctx, key, revision)
		return err
	})
	return deleted, err
}

// scanPage returns a folder's next keys in sorted order, or none at the end of the folder.
func (b timeLimitedBackend) scanPage(ctx context.Context, folder, after string, limit int) (keys []string, err error) {
	err = callWithTimeout(ctx, "Scan", func(ctx context.Context) error {
		found, err := b.backend.Scan(ctx, folder, after, limit)
		if err != nil {
			return err
		}
		// Some clients end a listing without an error when its context is done. The missing keys
		// would then look like the end of the folder.
		if err := ctx.Err(); err != nil {
			return err
		}
		for _, key := range found {
			if !strings.HasPrefix(key, folder) {
				return fmt.Errorf("backend bug: listing folder %q returned a key outside that folder", folder)
			}
			if key > after {
				keys = append(keys, key)
			}
		}
		return nil
	})
	slices.Sort(keys)
	return slices.Compact(keys), err
}

// keyRange selects the keys in a folder that sort between after and before. Both bounds are
// exclusive.
type keyRange struct{ folder, after, before string }

// keyUpperBound sorts after every character that a key can contain.
const keyUpperBound = "~"

// rangeWithPrefix returns the range of keys whose names within the folder start with prefix.
func rangeWithPrefix(folder, prefix string) keyRange {
	return keyRange{folder: folder, after: folder + prefix, before: folder + prefix + keyUpperBound}
}

// scanRange yields a range's keys in order, a page at a time. It stops after yielding an error.
func (b timeLimitedBackend) scanRange(ctx context.Context, r keyRange) iter.Seq2[[]string, error] {
	return func(yield func([]string, error) bool) {
		for after := r.after; ; {
			keys, err := b.scanPage(ctx, r.folder, after, pageSize)
			if err != nil {
				yield(nil, err)
				return
			}

			inRange, _ := slices.BinarySearch(keys, r.before)
			if inRange == 0 {
				return
			}
			after = keys[inRange-1]
			if !yield(keys[:inRange], nil) || inRange < len(keys) {
				return
			}
		}
	}
}

// visitRange calls visit for each key in a range, several at a time, and passes the results to use
// in key order. Before each batch, it calls wanted to find out how many more results are needed,
// and stops at 0.
func visitRange[T any](
	ctx context.Context, b timeLimitedBackend, r keyRange,
	wanted func() int, visit func(context.Context, string) (T, error), use func(key string, result T),
) error {
	for keys, err := range b.scanRange(ctx, r) {
		if err != nil {
			return err
		}
		for len(keys) > 0 {
			group := keys[:min(len(keys), maxConcurrentVisits, wanted())]
			keys = keys[len(group):]

			results, err := visitConcurrently(ctx, group, visit)
			if err != nil {
				return err
			}
			for i, key := range group {
				use(key, results[i])
			}
			if wanted() <= 0 {
				return nil
			}
		}
	}
	return nil
}

// wantAllResults is the wanted function that makes [visitRange] visit every key.
func wantAllResults() int { return maxConcurrentVisits }

// visitConcurrently calls visit for all keys at the same time. It returns their results, or the
// first error.
func visitConcurrently[T any](ctx context.Context, keys []string, visit func(context.Context, string) (T, error)) ([]T, error) {
	groups := make([][]int, len(keys))
	for i := range groups {
		groups[i] = []int{i}
	}
	results := make([]T, len(keys))
	errs := make([]error, len(keys))
	parallel.Groups(groups, maxConcurrentVisits, func(i int) { results[i], errs[i] = visit(ctx, keys[i]) })

	for _, err := range errs {
		if err != nil {
			return nil, err
		}
	}
	return results, nil
}
