package idemmongo

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/idem-go/idem/codec"
)

// Codec returns a codec for client results that hold BSON values in an interface, such as [bson.M],
// [bson.D], and *mongo.InsertOneResult. The default codec can't store these, but is the better
// choice for structs.
//
// The BSON codec rejects values that wouldn't survive a round trip, such as a time with
// microseconds, an int in an interface, or an unexported field. Duplicates then receive
// idem.ErrResultOmitted.
func Codec() codec.Codec { return bsonCodec{} }

type bsonCodec struct{}

// encoded is the stored form of a value.
type encoded struct {
	Value any  `bson:"value"`
	Maps  bool `bson:"maps,omitempty"` // documents in interfaces are bson.M, not bson.D
}

func (bsonCodec) Name() string { return "bson" }

func (c bsonCodec) Append(dst []byte, v any) ([]byte, error) {
	t := reflect.TypeOf(v).Elem()
	for _, maps := range []bool{false, true} {
		data, err := bson.Marshal(encoded{Value: v, Maps: maps})
		if err != nil {
			return nil, err
		}
		again := reflect.New(t).Interface()
		if c.Decode(data, again) == nil && reflect.DeepEqual(v, again) {
			return append(dst, data...), nil
		}
	}
	return nil, fmt.Errorf("idemmongo: cannot store a %v value because it does not survive a BSON round trip; "+
		"return a struct and use the default codec", t)
}

func (bsonCodec) Decode(data []byte, v any) error {
	document := bson.Raw(data)
	if document.Validate() != nil || int64(binary.LittleEndian.Uint32(data)) != int64(len(data)) {
		return errors.New("idemmongo: data is not a single BSON document")
	}

	decoder := bson.NewDecoder(bson.NewDocumentReader(bytes.NewReader(document)))
	if maps, _ := document.Lookup("maps").BooleanOK(); maps {
		decoder.DefaultDocumentM()
	}

	target := reflect.ValueOf(v).Elem()
	wrapper := reflect.New(reflect.StructOf([]reflect.StructField{{Name: "Value", Type: target.Type(), Tag: `bson:"value"`}}))
	if err := decoder.Decode(wrapper.Interface()); err != nil {
		return err
	}
	target.Set(wrapper.Elem().Field(0))
	return nil
}
