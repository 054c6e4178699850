package idemmongo

import (
	"time"

	"go.mongodb.org/mongo-driver/v2/mongo"
)

// SetAhead makes the store add what ahead returns to the clock of the server.
func (s *Store) SetAhead(ahead func() time.Duration) { s.ahead = ahead }

// UseArrivalClock makes the store treat the server like one without $currentDate.
func (s *Store) UseArrivalClock() { s.server.Store(&server{}) }

// Records returns the collection of the store.
func (s *Store) Records() *mongo.Collection { return s.records }
