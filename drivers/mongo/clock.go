package idemmongo

import (
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/idem-go/idem/internal/record"
)

// serverTime is a time by the server's clock, in milliseconds since 1970.
type serverTime = bson.DateTime

const fencesPerMilli = 1000 // fences follow the clock in microseconds

// clockAt returns a clock that shows the server time now, with the precision of BSON dates.
func clockAt(now serverTime) record.Clock {
	return record.Clock{Now: record.Time(now), Unit: time.Millisecond}
}

// serverTimeOrZero returns the value of an indexed field for the time t. If t is record.Never, the value is 0, so the field is
// omitted from the document.
func serverTimeOrZero(t record.Time) serverTime {
	if t == record.Never {
		return 0
	}
	return serverTime(t)
}

// timeField returns the value of a field, or 0 if it is not a time.
func timeField(document bson.Raw, name string) serverTime {
	t, _ := document.Lookup(name).DateTimeOK()
	return serverTime(t)
}
