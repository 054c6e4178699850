package codec_test

import (
	"bytes"
	"math/big"
	"testing"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/idem-go/idem/codec"
)

// wide is a large type. A short hostile input could make a decoder allocate many of these.
type wide struct{ Row [64]int64 }

type zoned struct {
	At time.Time
	P  *time.Time
}

// mapper decodes itself as a map.
type mapper struct{ m map[string]string }

func (m *mapper) EncodeMsgpack(e *msgpack.Encoder) error { return e.Encode(m.m) }
func (m *mapper) DecodeMsgpack(d *msgpack.Decoder) error { return d.Decode(&m.m) }

// withDefault sets a pointer before it decodes, as a type might for records that predate the field.
type withDefault struct{ Limit *int }

func (w *withDefault) EncodeMsgpack(e *msgpack.Encoder) error {
	return e.Encode(struct{ Limit *int }{w.Limit})
}

func (w *withDefault) DecodeMsgpack(d *msgpack.Decoder) error {
	limit := 100
	stored := struct{ Limit *int }{&limit}
	err := d.Decode(&stored)
	w.Limit = stored.Limit
	return err
}

// msgpack 5.4.0 panics here, so go.mod must require a later version.
func TestOwnDecoderCanReadNilIntoAPointerThatIsSet(t *testing.T) {
	t.Parallel()
	stored, err := codec.MessagePack().Append(nil, &withDefault{})
	if want := "\x81\xa5Limit\xc0"; err != nil || string(stored) != want {
		t.Fatalf("stored %q, %v; want %q", stored, err, want)
	}
	var got withDefault
	if err := codec.MessagePack().Decode(stored, &got); err != nil || got.Limit != nil {
		t.Errorf("got %+v, %v; want no limit", got, err)
	}
}

// targets returns the values into which hostile bytes are decoded.
func targets() []any {
	return []any{
		new([]wide), new([]*wide), new([]string), new([][]byte), new([]float64), new(map[string]string), new(map[int]wide),
		new(string), new([]byte), new(wide), new(big.Int), new(time.Time), new(struct{ A []wide }),
		new([]map[string]wide), new(zoned), new([]time.Time), new(node), new(mapper), new([]Fee), new([]*[]int),
	}
}

type node struct {
	Next *node
	More []*node
	Map  map[string]*node
}

// looped encodes itself by encoding the value that it points to.
type looped struct{ next *looped }

func (l *looped) EncodeMsgpack(e *msgpack.Encoder) error {
	return e.Encode([]*looped{l.next})
}

func TestCyclesAndDeepNestingAreRefused(t *testing.T) {
	t.Parallel()
	direct, listed, mapped, own := &node{}, &node{More: make([]*node, 2)}, &node{Map: map[string]*node{}}, &looped{}
	direct.Next, listed.More[1], mapped.Map["x"], own.next = direct, listed, mapped, own
	type pointer *pointer
	var self pointer
	self = &self
	for _, v := range []any{direct, listed, mapped, own, self} {
		if _, err := codec.MessagePack().Append([]byte("head"), v); err == nil {
			t.Errorf("a %T that contains itself was encoded without an error", v)
		}
	}
	var got node
	if err := codec.MessagePack().Decode(bytes.Repeat([]byte{0x91}, 16<<20), &got); err == nil {
		t.Error("16 million nested lists were decoded without an error")
	}
	long := &node{}
	for range 900 {
		long = &node{Next: long}
	}
	if _, err := codec.MessagePack().Append(nil, long); err != nil {
		t.Error(err)
	}
}
