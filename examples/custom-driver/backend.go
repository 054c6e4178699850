// Package boltdriver stores idempotency records in a bbolt file. It shows that a custom store needs
// only four methods, which package idemkv turns into a driver.
//
//	backend, err := boltdriver.New(db)
//	store, err := idemkv.New(backend, idemkv.WithClockSkew(0)) // only one process can open the file
//	payments, err := idem.New("payments", store, idem.AtMostOnce)
package boltdriver

import (
	"bytes"
	"context"

	"go.etcd.io/bbolt"
)

var bucket = []byte("idem")

// Backend implements idemkv.Backend. bbolt has no revisions, so each value serves as its own. It
// doesn't support contexts either, but idem stops waiting for a request once its context is done.
type Backend struct {
	db *bbolt.DB
}

// New creates the bucket "idem" if it is missing. The caller closes db.
func New(db *bbolt.DB) (*Backend, error) {
	err := db.Update(func(tx *bbolt.Tx) error {
		_, err := tx.CreateBucketIfNotExists(bucket)
		return err
	})
	if err != nil {
		return nil, err
	}
	return &Backend{db: db}, nil
}

// Get returns the value of a key and its revision, which is empty if the key does not exist.
func (b *Backend) Get(_ context.Context, key string) (value []byte, revision string, err error) {
	// A read-only transaction can see a commit that isn't on disk yet, whereas a writable one waits
	// for it.
	tx, err := b.db.Begin(true)
	if err != nil {
		return nil, "", err
	}
	value = bytes.Clone(tx.Bucket(bucket).Get([]byte(key))) // bbolt's bytes are only valid during the transaction
	return value, string(value), tx.Rollback()
}

// Put writes the value if the key has the given revision. An empty revision matches a missing key.
func (b *Backend) Put(_ context.Context, key string, value []byte, revision string) (newRevision string, written bool, err error) {
	written, err = b.ifUnchanged(key, revision, func(values *bbolt.Bucket) error {
		return values.Put([]byte(key), value)
	})
	return string(value), written, err
}

// Delete deletes the key if it has the given revision.
func (b *Backend) Delete(_ context.Context, key, revision string) (deleted bool, err error) {
	return b.ifUnchanged(key, revision, func(values *bbolt.Bucket) error {
		return values.Delete([]byte(key))
	})
}

// ifUnchanged compares and writes in one transaction.
func (b *Backend) ifUnchanged(key, revision string, write func(*bbolt.Bucket) error) (unchanged bool, err error) {
	err = b.db.Update(func(tx *bbolt.Tx) error {
		values := tx.Bucket(bucket)
		unchanged = string(values.Get([]byte(key))) == revision
		if !unchanged {
			return nil
		}
		return write(values)
	})
	return unchanged, err
}

// Scan returns the first keys of a folder that come after the given one.
func (b *Backend) Scan(_ context.Context, folder, after string, limit int) (keys []string, err error) {
	err = b.db.View(func(tx *bbolt.Tx) error {
		cursor := tx.Bucket(bucket).Cursor()
		key, _ := cursor.Seek([]byte(after + "\x00")) // the first possible key after it
		for ; bytes.HasPrefix(key, []byte(folder)) && len(keys) < limit; key, _ = cursor.Next() {
			keys = append(keys, string(key))
		}
		return nil
	})
	return keys, err
}
