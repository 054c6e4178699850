package kvtest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	idemkv "github.com/idem-go/idem/drivers/kv"
)

// backendUnderTest is an empty backend to check a rule on. Its methods return an error if the
// backend fails or breaks a rule.
type backendUnderTest struct {
	ctx          context.Context
	logf         func(format string, args ...any)
	handles      [2]idemkv.Backend // both see the same data
	hasPeer      bool              // the second handle is another client, so the store may have replicas
	reopen       func()            // replaces both handles with the result of Config.Reopen
	maxValueSize int
	valueCounter atomic.Int64
}

func newBackendUnderTest(t testing.TB, c Config) *backendUnderTest {
	t.Helper()
	b := c.open(t)
	peer := c.openSecondClient(t, b)

	const overhead = 4 << 10 // see idemkv.WithMaxValueSize
	s := &backendUnderTest{
		ctx: t.Context(), logf: t.Logf, handles: [2]idemkv.Backend{timeLimitedBackend{b}, timeLimitedBackend{peer}},
		hasPeer: c.Peer != nil, maxValueSize: c.newStore(t, b).Capabilities().MaxOutcome + overhead,
	}
	s.reopen = func() {
		b = c.reopen(t, b)
		s.handles = [2]idemkv.Backend{timeLimitedBackend{b}, timeLimitedBackend{b}}
	}
	return s
}

// versionedValue is a key's value and revision. The zero value represents a missing key.
type versionedValue struct {
	value    []byte
	revision string
}

// newValue returns a value that was never written before.
func (s *backendUnderTest) newValue() []byte {
	return fmt.Appendf(nil, "value %04d", s.valueCounter.Add(1))
}

func (s *backendUnderTest) get(handle int, key string) (versionedValue, error) {
	value, revision, err := s.handles[handle%2].Get(s.ctx, key)
	if err != nil {
		return versionedValue{}, fmt.Errorf("Get(%q) returned an error: %w", key, err)
	}
	if (len(value) == 0) != (revision == "") {
		return versionedValue{}, fmt.Errorf("Get(%q) returned the value %.40q with the revision %.40q; want both to be set or both to be empty",
			key, value, revision)
	}
	return versionedValue{value, revision}, nil
}

// expectValue checks that both handles see the value, and returns what they see. A nil value means
// that the key is missing.
func (s *backendUnderTest) expectValue(key string, want []byte, when string) (got versionedValue, err error) {
	for handle := range s.handles {
		if got, err = s.get(handle, key); err != nil {
			return got, err
		}
		if !bytes.Equal(got.value, want) {
			return got, fmt.Errorf("%s, Get(%q) returned %s; want %s", when, key, describeValue(got.value), describeValue(want))
		}
	}
	return got, nil
}

func describeValue(value []byte) string {
	if len(value) == 0 {
		return "no value"
	}
	return fmt.Sprintf("%.40q (%d bytes)", value, len(value))
}

// tryPut calls Put and reports whether the value was written.
func (s *backendUnderTest) tryPut(handle int, key string, value []byte, revision string) (newRevision string, written bool, err error) {
	newRevision, written, err = s.handles[handle%2].Put(s.ctx, key, value, revision)
	if err != nil {
		return "", false, fmt.Errorf("Put(%q) with the revision %.40q returned an error: %w", key, revision, err)
	}
	return newRevision, written, nil
}

// create makes a Put of a missing key, which has to succeed.
func (s *backendUnderTest) create(handle int, key string, value []byte) error {
	_, written, err := s.tryPut(handle, key, value, "")
	if err == nil && !written {
		return fmt.Errorf("Put(%q) of a missing key returned false; want true", key)
	}
	return err
}

// putAndVerify makes a Put that has to succeed, and returns the key's new value and revision.
func (s *backendUnderTest) putAndVerify(handle int, key string, value []byte, revision string) (versionedValue, error) {
	newRevision, written, err := s.tryPut(handle, key, value, revision)
	if err != nil {
		return versionedValue{}, err
	}
	if !written {
		return versionedValue{}, fmt.Errorf("Put(%q) with the current revision %.40q returned false; want true", key, revision)
	}

	got, err := s.expectValue(key, value, "after a successful Put")
	if err == nil && newRevision != "" && newRevision != got.revision {
		err = fmt.Errorf("Put(%q) returned the new revision %.40q, but Get returned %.40q", key, newRevision, got.revision)
	}
	return got, err
}

// expectPutRefused makes a Put that has to fail, and checks that the key keeps its value.
func (s *backendUnderTest) expectPutRefused(key, revision string, current []byte, why string) error {
	_, written, err := s.tryPut(1, key, s.newValue(), revision)
	if isTimeout(err) {
		return err
	}
	if err != nil {
		return fmt.Errorf("%w; want false and no error, because %s", err, why)
	}
	if written {
		return fmt.Errorf("Put(%q) with the revision %.40q returned true; want false, because %s", key, revision, why)
	}
	_, err = s.expectValue(key, current, "after a Put that returned false")
	return err
}

func (s *backendUnderTest) tryDelete(handle int, key, revision string) (bool, error) {
	deleted, err := s.handles[handle%2].Delete(s.ctx, key, revision)
	if err != nil {
		return false, fmt.Errorf("Delete(%q) with the revision %.40q returned an error: %w", key, revision, err)
	}
	return deleted, nil
}

// deleteAndVerify makes a Delete that has to succeed.
func (s *backendUnderTest) deleteAndVerify(key, revision string) error {
	deleted, err := s.tryDelete(0, key, revision)
	if err != nil {
		return err
	}
	if !deleted {
		return fmt.Errorf("Delete(%q) with the current revision %.40q returned false; want true", key, revision)
	}
	_, err = s.expectValue(key, nil, "after a successful Delete")
	return err
}

// writeVersions writes n successive values to a new key, and returns them with their revisions.
func (s *backendUnderTest) writeVersions(key string, n int) (items []versionedValue, err error) {
	var last versionedValue
	for i := range n {
		if last, err = s.putAndVerify(i, key, s.newValue(), last.revision); err != nil {
			return nil, err
		}
		items = append(items, last)
	}
	return items, nil
}

// runConcurrently makes n concurrent calls to f and returns the first error.
func runConcurrently(n int, f func(i int) error) error {
	errs := make([]error, n)
	start := make(chan struct{})
	var running sync.WaitGroup
	for i := range n {
		running.Go(func() {
			<-start
			errs[i] = catchPanic(func() error { return f(i) })
		})
	}
	close(start)
	running.Wait()

	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}

var errPanic = errors.New("panic")

// catchPanic returns f's error, or one that wraps errPanic, so that a panic fails only its own rule.
func catchPanic(f func() error) (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("%w: %v\n%s", errPanic, v, debug.Stack())
		}
	}()
	return f()
}

// scanAll returns all of a folder's keys that sort after the given one, paging through them as the
// driver does.
func scanAll(ctx context.Context, b idemkv.Backend, folder, after string, limit int) (all []string, err error) {
	for {
		keys, err := b.Scan(ctx, folder, after, limit)
		if err != nil {
			return nil, fmt.Errorf("Scan(%q, %q, %d) returned an error: %w", folder, after, limit, err)
		}
		for _, key := range keys {
			if !strings.HasPrefix(key, folder) {
				return nil, fmt.Errorf("Scan(%q, %q, %d) returned %q, which does not start with the folder's prefix", folder, after, limit, key)
			}
		}

		keys = slices.DeleteFunc(slices.Sorted(slices.Values(keys)), func(key string) bool { return key <= after })
		if len(keys) == 0 {
			return all, nil
		}
		all = append(all, slices.Compact(keys)...)
		after = all[len(all)-1]
	}
}
