package codec

import (
	"math/big"
	"reflect"

	"github.com/idem-go/idem/internal/value/shape"
)

// The text of a big.Float does not contain its precision, so it may be read as another number. Such
// a value is stored as an extension of type extBigFloat, which holds the result of GobEncode.

func writeBigFloat(e *encoder, v reflect.Value) error {
	f, _ := reflect.TypeAssert[*big.Float](shape.Addressable(v).Addr())
	if parsed, ok := new(big.Float).SetString(f.Text('g', -1)); ok && parsed.Cmp(f) == 0 {
		return writeSelfEncoding(e, v)
	}

	data, err := f.GobEncode()
	if err != nil {
		return err
	}
	err = e.appendLength(len(data), extFormats)
	e.out = append(e.out, extBigFloat)
	e.out = append(e.out, data...)
	return err
}

func readBigFloat(d *decoder, v reflect.Value) error {
	if !formatsByFirstByte[d.data[0]].isExtension {
		return readSelfDecoding(d, v)
	}
	body := d.readPayload()
	if body[0] != extBigFloat {
		return newMismatchError("another extension", v.Type())
	}
	f, _ := reflect.TypeAssert[*big.Float](v.Addr())
	return f.GobDecode(body[1:])
}
