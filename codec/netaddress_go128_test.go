//go:build go1.28

package codec_test

import (
	"encoding"
	"net"
	"testing"

	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/internal/testenv"
)

// Earlier releases store an address as text if they're built with Go 1.28.
func TestAddressThatWasStoredAsTextIsReadable(t *testing.T) {
	t.Parallel()
	for _, address := range []encoding.TextMarshaler{&net.HardwareAddr{0, 0, 0x5e, 0, 0x53, 0xff}, pointerTo(net.CIDRMask(24, 32))} {
		text, err := address.MarshalText()
		testenv.Must(t, err)
		data, err := codec.MessagePack().Append(nil, &text)
		testenv.Must(t, err)
		checkDecodesTo(t, data, address)
	}
}
