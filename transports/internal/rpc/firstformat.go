package rpc

import (
	"bytes"

	"github.com/idem-go/idem"
)

// firstFormatFingerprint lets a retry match a record from an earlier release, whose fingerprints
// didn't begin with the request and response types.
func firstFormatFingerprint(fingerprint []byte) idem.ExecuteOption {
	return idem.WithFormerFingerprint(func() idem.ExecuteOption {
		return idem.WithFingerprintBytes(bytes.SplitN(fingerprint, []byte{0}, 3)[2])
	})
}
