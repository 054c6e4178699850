package idemmongo

import (
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
)

// SetAhead makes the store add what ahead returns to the clock of the server.
func (s *Store) SetAhead(ahead func() time.Duration) { s.clockOffset = ahead }

// SetLongWait sets after how long a wait a granted claim is renewed.
func (s *Store) SetLongWait(d time.Duration) { s.slowClaimThreshold = d }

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
