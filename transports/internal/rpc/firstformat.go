package rpc

import (
	"bytes"

	"github.com/idem-go/idem"
)

// firstFormatFingerprint makes a call match a record of the first format, whose fingerprint does
// not begin with the two names of the message types.
func firstFormatFingerprint(fingerprint []byte) idem.ExecuteOption {
	return idem.WithFormerFingerprint(func() idem.ExecuteOption {
		return idem.WithFingerprintBytes(bytes.SplitN(fingerprint, []byte{0}, 3)[2])
	})
}
