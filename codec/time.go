package codec

import (
	"encoding/binary"
	"reflect"
	"strconv"
	"time"
)

// A time is stored as an extension of type 1. It contains the seconds since 1970 (8 bytes) and the
// nanoseconds (4 bytes). If the time is not in UTC, the offset in seconds (4 bytes) and the
// abbreviation of the time zone follow. MessagePack's own timestamp (type -1) has no time zone, and
// is read as UTC.
const (
	extTime       = 1
	extTimestamp  = 0xff
	utcTimeSize   = 12
	zonedTimeSize = utcTimeSize + 4
)

func writeTime(e *encoder, v reflect.Value) error {
	t, ok := reflect.TypeAssert[time.Time](v)
	if !ok {
		return refuse(v.Type(), "give the embedded field a name, or export its type (a new name can make stored values unreadable)")
	}
	size, abbreviation, offset := utcTimeSize, "", 0
	if t.Location() != time.UTC {
		abbreviation, offset = t.Zone()
		size = zonedTimeSize + len(abbreviation)
	}
	if err := e.appendLength(size, extFormats); err != nil {
		return err
	}
	e.out = append(e.out, extTime)
	e.out = binary.BigEndian.AppendUint64(e.out, uint64(t.Unix()))       //nolint:gosec // two's complement
	e.out = binary.BigEndian.AppendUint32(e.out, uint32(t.Nanosecond())) //nolint:gosec // below 1e9
	if size > utcTimeSize {
		e.out = append(binary.BigEndian.AppendUint32(e.out, uint32(offset)), abbreviation...)
	}
	return nil
}

func readTime(d *decoder, v reflect.Value) error {
	form := d.data[0]
	if (form < 0xc7 || form > 0xc9) && (form < 0xd4 || form > 0xd8) {
		return d.mismatchError(v)
	}
	ext := d.readPayload()
	kind, body := ext[0], ext[1:]
	var (
		sec, nsec int64
		zone      []byte
	)
	switch n := len(body); {
	case kind == extTime && (n == utcTimeSize || n >= zonedTimeSize):
		sec = int64(binary.BigEndian.Uint64(body)) //nolint:gosec // two's complement
		nsec = int64(binary.BigEndian.Uint32(body[8:]))
		zone = body[utcTimeSize:]
	case kind == extTimestamp && n == 4:
		sec = int64(binary.BigEndian.Uint32(body))
	case kind == extTimestamp && n == 8:
		both := binary.BigEndian.Uint64(body)
		sec, nsec = int64(both&(1<<34-1)), int64(both>>34)
	case kind == extTimestamp && n == 12:
		nsec, sec = int64(binary.BigEndian.Uint32(body)), int64(binary.BigEndian.Uint64(body[4:])) //nolint:gosec // two's complement
	default:
		return newMismatchError("an extension of type "+strconv.Itoa(int(kind)), v.Type())
	}
	if nsec >= int64(time.Second) {
		return newMismatchError("a time with too many nanoseconds", v.Type())
	}
	t := time.Unix(sec, nsec)
	v.Set(reflect.ValueOf(t.In(d.locationForZone(t, zone))))
	return nil
}

// locationForZone returns the location for the stored zone of t. It returns time.Local if the
// stored offset and abbreviation match the local zone at t, UTC if no zone was stored, and
// otherwise a fixed zone.
func (d *decoder) locationForZone(t time.Time, zone []byte) *time.Location {
	if len(zone) == 0 {
		return time.UTC
	}
	offset, abbreviation := int(int32(binary.BigEndian.Uint32(zone))), zone[4:] //nolint:gosec // two's complement
	if name, here := t.Zone(); here == offset && name == string(abbreviation) {
		return time.Local //nolint:gosmopolitan // the original time was probably in the local zone
	}
	if d.zone != nil {
		if name, there := t.In(d.zone).Zone(); there == offset && name == string(abbreviation) {
			return d.zone // saves an allocation, because the times in a value usually have the same zone
		}
	}
	d.zone = time.FixedZone(string(abbreviation), offset)
	return d.zone
}
