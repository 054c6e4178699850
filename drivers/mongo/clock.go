package idemmongo

import (
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/idem-go/idem/internal/record"
)

// instant is a time by the server's clock, in milliseconds since 1970.
type instant = bson.DateTime

const fencesPerMilli = 1000 // fences follow the clock in microseconds

// clockAt returns a clock that shows the server time now, with the precision of BSON dates.
func clockAt(now instant) record.Clock {
	return record.Clock{Now: record.Time(now), Unit: time.Millisecond}
}

// indexedTime returns the value of an indexed field for the time t. If t is record.Never, the value is 0, so the field is
// omitted from the document.
func indexedTime(t record.Time) instant {
	if t == record.Never {
		return 0
	}
	return instant(t)
}

// timeField returns the value of a field, or 0 if it is not a time.
func timeField(document bson.Raw, name string) instant {
	t, _ := document.Lookup(name).DateTimeOK()
	return instant(t)
}
