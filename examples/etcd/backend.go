// Package etcddriver stores idempotency records in an etcd cluster. It shows how to use a
// replicated store with package idemkv.
//
//	backend := etcddriver.New(client, "idem/")
//	store, err := idemkv.New(backend, idemkv.WithClockSkew(time.Second))
//	payments, err := idem.New("payments", store, idem.AtMostOnce)
//
// etcd keeps old values until it compacts them, so start it with --auto-compaction-retention.
package etcddriver

import (
	"context"
	"strconv"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// Backend implements idemkv.Backend. A key's revision is its ModRevision, which increases
// cluster-wide.
type Backend struct {
	client clientv3.KV
	prefix string
}

// New returns a backend whose keys begin with the prefix. The caller closes the client.
func New(client clientv3.KV, prefix string) *Backend {
	return &Backend{client: client, prefix: prefix}
}

// Get returns a key's value and revision, or an empty revision if the key doesn't exist. etcd's
// reads are linearizable unless you use WithSerializable, which would allow stale reads.
func (b *Backend) Get(ctx context.Context, key string) (value []byte, revision string, err error) {
	res, err := b.client.Get(ctx, b.prefix+key)
	if err != nil || len(res.Kvs) == 0 {
		return nil, "", err
	}
	return res.Kvs[0].GetValue(), strconv.FormatInt(res.Kvs[0].GetModRevision(), 10), nil
}

// Put writes the value if the key has the given revision. An empty revision matches a missing key.
func (b *Backend) Put(ctx context.Context, key string, value []byte, revision string) (newRevision string, written bool, err error) {
	res, err := b.ifUnchanged(ctx, key, revision, clientv3.OpPut(b.prefix+key, string(value)))
	if err != nil || !res.Succeeded {
		return "", false, err
	}
	return strconv.FormatInt(res.Header.GetRevision(), 10), true, nil
}

// Delete deletes the key if it has the given revision.
func (b *Backend) Delete(ctx context.Context, key, revision string) (deleted bool, err error) {
	res, err := b.ifUnchanged(ctx, key, revision, clientv3.OpDelete(b.prefix+key))
	if err != nil {
		return false, err
	}
	return res.Succeeded, nil
}

// ifUnchanged compares and writes in one transaction.
func (b *Backend) ifUnchanged(ctx context.Context, key, revision string, write clientv3.Op) (*clientv3.TxnResponse, error) {
	var want int64 // a missing key has the ModRevision 0
	if revision != "" {
		var err error
		if want, err = strconv.ParseInt(revision, 10, 64); err != nil {
			return nil, err
		}
	}
	return b.client.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(b.prefix+key), "=", want)).Then(write).Commit()
}

// Scan returns the first keys of a folder that come after the given one.
func (b *Backend) Scan(ctx context.Context, folder, after string, limit int) (keys []string, err error) {
	from := b.prefix + after + "\x00" // the first possible key after it
	end := clientv3.GetPrefixRangeEnd(b.prefix + folder)
	res, err := b.client.Get(ctx, from, clientv3.WithRange(end), clientv3.WithLimit(int64(limit)), clientv3.WithKeysOnly())
	if err != nil {
		return nil, err
	}

	for _, found := range res.Kvs {
		keys = append(keys, strings.TrimPrefix(string(found.GetKey()), b.prefix))
	}
	return keys, nil
}
