package idemmongo

import (
	"context"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/idem-go/idem/driver"
)

// SetAhead makes the store add what ahead returns to the clock of the server.
func (s *Store) SetAhead(ahead func() time.Duration) { s.clockOffset = ahead }

// SetLongWait sets after how long a wait a granted claim is renewed.
func (s *Store) SetLongWait(d time.Duration) {
	s.slowClaimThreshold = func(time.Duration) time.Duration { return d }
}

// IgnoreSlowness keeps the store from sending more commands because the server is slow.
func (s *Store) IgnoreSlowness() {
	s.SetLongWait(time.Hour)
	s.firstWriteLimit = time.Hour
}

// FieldsLostFrom returns the fields of a document that differ after it was read and written again.
func FieldsLostFrom(document bson.Raw) (lost []string) {
	var r stored
	_ = bson.Unmarshal(document, &r)
	written, _ := bson.Marshal(r)

	fields, _ := document.Elements()
	for _, f := range fields {
		if !bson.Raw(written).Lookup(f.Key()).Equal(f.Value()) {
			lost = append(lost, f.Key())
		}
	}
	return lost
}

// Records returns the collection of the store.
func (s *Store) Records() *mongo.Collection { return s.records }

// Probe checks whether a transaction holds a key, as if an insert or an update had waited.
func (s *Store) Probe(ctx context.Context, k driver.Key, inserts bool) {
	c := deleteCommand(doc(fieldID, recordIDOf(k)))
	if inserts {
		c = insertCommand(&stored{ID: recordIDOf(k)})
	}
	queryRunner{Store: s}.isHeld(ctx, c)
}

// RunningClaims returns how many claims count against the limit of the store's line.
func (s *Store) RunningClaims() (n int) {
	s.claims.update(func() { n = s.claims.running })
	return n
}
