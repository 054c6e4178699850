package wrap

import (
	"bytes"
	"reflect"
	"slices"

	api "github.com/idem-go/idem/internal/api"
	"github.com/idem-go/idem/internal/core"
	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/format/outcome"
)

func (w *Func[In, Out]) optionsFor(in In) []api.ExecuteOption {
	if w.fingerprint == nil {
		return w.opts
	}
	var compared any = in
	hasPassword := false
	if w.comparedPart.PartOf != nil {
		compared, hasPassword = w.comparedPart.PartOf(compared)
	}
	// Clip makes append copy the slice, which concurrent calls share.
	opts := append(slices.Clip(w.opts), fingerprintOfInput(compared, w.fingerprint.fields))
	if hasPassword {
		opts = append(opts, core.HasPassword)
	}
	for _, earlier := range w.formerFingerprints {
		opts = append(opts, earlier.forInput(in, w.op.Secrets.FingerprintKey()))
	}
	return opts
}

// fingerprintOfInput fingerprints a wrapped function's input. Some brokers' messages expose their
// payload only through a Data or Payload method, so a single field name may refer to that method.
func fingerprintOfInput(in any, fields []string) core.FingerprintOption {
	return core.Fingerprint(func(secret []byte) (identity.Fingerprints, error) {
		found, err := identity.Fingerprint(secret, in, fields...)
		foundInJSON := err == nil && !found.AllOmitted
		if foundInJSON || len(fields) != 1 {
			return found, err
		}

		if m, ok := in.(dataMessage); ok && fields[0] == "Data" {
			return identity.FingerprintsOfBytes(secret, m.Data()), nil
		}
		if m, ok := in.(payloadMessage); ok && fields[0] == "Payload" {
			return identity.FingerprintsOfBytes(secret, m.Payload()), nil
		}
		return found, err
	})
}

type (
	dataMessage    interface{ Data() []byte }
	payloadMessage interface{ Payload() []byte }
)

// namesPayloadMethod reports whether [fingerprintOfInput] can find fields as a method of the type in.
func namesPayloadMethod(in reflect.Type, fields []string) bool {
	return slices.Equal(fields, []string{"Data"}) && in.Implements(reflect.TypeFor[dataMessage]()) ||
		slices.Equal(fields, []string{"Payload"}) && in.Implements(reflect.TypeFor[payloadMessage]())
}

// forInput computes the fingerprint right away, because a step may need it after the function has
// modified its input. An error or panic affects only a call that turns out to need the fingerprint.
func (f FormerInputFingerprintOption[In]) forInput(in In, secret []byte) api.ExecuteOption {
	var found identity.Fingerprints
	err := outcome.Guard(func() (err error) {
		found, err = core.FormerFingerprint(func() api.ExecuteOption { return f.Of(in) }).Compute(secret)
		return err
	})
	return core.FormerFingerprint(func() api.ExecuteOption {
		return core.Fingerprint(func(wanted []byte) (again identity.Fingerprints, againErr error) {
			if bytes.Equal(wanted, secret) {
				return found, err
			}
			// Only a call that didn't run compares under a former secret, so its input is intact.
			againErr = outcome.Guard(func() (err error) {
				again, err = core.FormerFingerprint(func() api.ExecuteOption { return f.Of(in) }).Compute(wanted)
				return err
			})
			return again, againErr
		})
	})
}
