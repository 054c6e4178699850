// Package protobuf provides a codec for results that are protobuf messages.
//
//	op, err := idem.New("payments", store, g, idem.WithCodec(protobuf.New()))
//	receipt, err := idem.Execute(ctx, key, func(ctx context.Context) (*pb.Receipt, error) { … }, idem.On(op))
//
// Results must be pointers to generated messages. As usual with protobuf, unknown fields are
// ignored, so programs with different versions of a message can read each other's results.
//
// This package is a separate module so that programs that don't use protobuf don't depend on it.
package protobuf

import (
	"errors"
	"fmt"
	"reflect"

	"google.golang.org/protobuf/proto"

	"github.com/idem-go/idem/codec"
)

// The first byte distinguishes a nil message from an empty one.
const (
	prefixNilMessage = 0
	prefixMessage    = 1
)

type protobuf struct{}

// New returns the codec, which is named "protobuf".
func New() codec.Codec { return protobuf{} }

var errNotWrittenByCodec = errors.New("protobuf: cannot decode stored bytes that were not written by this codec")

func (protobuf) Name() string { return "protobuf" }

func (p protobuf) Append(dst []byte, v any) ([]byte, error) {
	m, err := p.message(v)
	if err != nil {
		return nil, err
	}
	if !m.ProtoReflect().IsValid() {
		return append(dst, prefixNilMessage), nil
	}
	return proto.MarshalOptions{Deterministic: true}.MarshalAppend(append(dst, prefixMessage), m)
}

func (p protobuf) Decode(data []byte, v any) error {
	if _, err := p.message(v); err != nil {
		return err
	}
	switch {
	case len(data) == 1 && data[0] == prefixNilMessage:
		return nil
	case len(data) == 0 || data[0] != prefixMessage:
		return errNotWrittenByCodec
	}
	target := reflect.ValueOf(v).Elem()
	target.Set(reflect.New(target.Type().Elem()))
	m, err := p.message(v)
	if err != nil {
		return err
	}
	return proto.Unmarshal(data[1:], m)
}

// message returns the message to which v points.
func (p protobuf) message(v any) (proto.Message, error) {
	target := reflect.ValueOf(v).Elem()
	if err := p.CheckType(target.Type()); err != nil {
		return nil, err
	}
	return target.Interface().(proto.Message), nil //nolint:forcetypeassert // it was checked
}

var messageType = reflect.TypeFor[proto.Message]()

func (protobuf) CheckType(t reflect.Type) error {
	if t.Kind() == reflect.Pointer && t.Implements(messageType) {
		return nil
	}
	return fmt.Errorf("%w %v; the protobuf codec requires a pointer to a generated message", codec.ErrUnsupportedType, t)
}
