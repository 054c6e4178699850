package idemmongo

import (
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/idem-go/idem/internal/driverkit/record"
)

// serverTime is a time by the server's clock, in milliseconds since 1970.
type serverTime = bson.DateTime

const fencesPerMilli = 1000 // fences follow the clock in microseconds

// clockAt returns a clock that shows the server time now, with the precision of BSON dates.
func clockAt(now serverTime) record.Clock {
	return record.Clock{Now: record.Time(now), Unit: time.Millisecond}
}

// serverTimeOrZero converts t for an indexed field. It maps record.Never to 0, which omits the
// field from the document.
func serverTimeOrZero(t record.Time) serverTime {
	if t == record.Never {
		return 0
	}
	return serverTime(t)
}

// timeField returns a field's value, or 0 if it isn't a time.
func timeField(document bson.Raw, name string) serverTime {
	t, _ := document.Lookup(name).DateTimeOK()
	return serverTime(t)
}
