package idemmongo

import (
	"math"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/idem-go/idem/driver"
)

// instant is a time by the server's clock, in milliseconds since 1970.
type instant = bson.DateTime

// millis is a duration in milliseconds.
type millis int64

const (
	never   instant = math.MaxInt64
	forever millis  = math.MaxInt64

	fenceMemory = millis(driver.FenceMemory / time.Millisecond)

	fencesPerMilli = 1000 // fences follow the clock in microseconds
)

// toMillis rounds d up.
func toMillis(d time.Duration) millis {
	d = driver.RoundUp(d, time.Millisecond)
	if d == driver.RetainForever {
		return forever
	}
	return millis(max(d.Milliseconds(), 0))
}

// after returns t + d.
func after(t instant, d millis) instant {
	if t > never-instant(d) {
		return never
	}
	return t + instant(d)
}

// between returns the time from one instant to another, or 0 if the second one is earlier.
func between(from, to instant) time.Duration {
	if int64(to-from) > driver.RetainForever.Milliseconds() {
		return driver.RetainForever
	}
	return time.Duration(max(to-from, 0)) * time.Millisecond
}
