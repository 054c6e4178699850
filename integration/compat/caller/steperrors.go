package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/codec/aead"
	"github.com/idem-go/idem/codec/zstd"
	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/idemtest"
	"github.com/idem-go/idem/stores"
)

// A step's stored failure identifies the errors that it wrapped by hashing their types and
// messages, so moving or rewording one of these can change the path of an unfinished saga.
var hashedErrors = map[string]error{
	"idem.ErrInProgress":       idem.ErrInProgress,
	"idem.ErrOutcomeUnknown":   idem.ErrOutcomeUnknown,
	"idem.ErrMismatch":         idem.ErrMismatch,
	"idem.ErrKeyExpired":       idem.ErrKeyExpired,
	"idem.ErrResultOmitted":    idem.ErrResultOmitted,
	"idem.ErrUnreadable":       idem.ErrUnreadable,
	"idem.ErrLeaseLost":        idem.ErrLeaseLost,
	"idem.ErrStore":            idem.ErrStore,
	"idem.ErrInvalidKey":       idem.ErrInvalidKey,
	"idem.ErrConfig":           idem.ErrConfig,
	"codec.ErrUnsupportedType": codec.ErrUnsupportedType,
	"aead.ErrOpen":             aead.ErrOpen,
	"zstd.ErrTooLarge":         zstd.ErrTooLarge,
	"driver.ErrLost":           driver.ErrLost,
	"driver.ErrConflict":       driver.ErrConflict,
	"driver.ErrUnknown":        driver.ErrUnknown,
	"driver.ErrCorrupt":        driver.ErrCorrupt,
	"driver.ErrNewerFormat":    driver.ErrNewerFormat,
	"driver.ErrTooLarge":       driver.ErrTooLarge,
	"driver.ErrBusy":           driver.ErrBusy,
	"driver.ErrNested":         driver.ErrNested,
	"driver.ErrUnfit":          driver.ErrUnfit,
	"driver.ErrInvalid":        driver.ErrInvalid,
	"driver.ErrCommitted":      driver.ErrCommitted,
	"stores.ErrUnknownScheme":  stores.ErrUnknownScheme,
	"idemtest.ErrOutage":       idemtest.ErrOutage,
	"faults.ErrInjected":       faults.ErrInjected,

	"a user's sentinel":              errors.New("declined"),
	"a sentinel from idem.Permanent": idem.Permanent(errors.New("declined")),
}

// ofHashedErrors returns a scenario for each of hashedErrors.
func ofHashedErrors() map[string]scenario {
	all := map[string]scenario{}
	for name, sentinel := range hashedErrors {
		all["step that failed with "+name] = func(ctx context.Context, p *play) string {
			if p.first {
				value(p.charge(ctx))
			}
			wrapped := p.fallBackOn(ctx, sentinel, "in fmt.Errorf", fmt.Errorf("pay: %w", sentinel))
			nested := p.fallBackOn(ctx, sentinel, "in idem.Error", &idem.Error{Reason: sentinel, Key: "nested"})
			return wrapped + "; " + nested
		}
	}
	return all
}

// fallBackOn runs a saga that uses a second provider if the first one's error matches the sentinel,
// and describes the steps that ran. In the first play, the payment fails with failure and the
// fallback times out. In later plays, every step that runs succeeds.
func (p *play) fallBackOn(ctx context.Context, sentinel error, key string, failure error) string {
	var ran []string
	step := func(ctx context.Context, name string, firstError error) error {
		_, err := idem.Step(ctx, name, func(context.Context) (bool, error) {
			ran = append(ran, name)
			if p.first {
				return false, firstError
			}
			return true, nil
		})
		return err
	}

	err := idem.Do(ctx, key, func(ctx context.Context) error {
		err := step(ctx, "pay", idem.Permanent(failure))
		if errors.Is(err, sentinel) {
			return step(ctx, "fallback", idem.Transient(errors.New("timeout")))
		}
		return err
	}, idem.On(p.operation(idem.AtLeastOnce)))
	return fmt.Sprintf("%s: ran %v, finished: %v", key, ran, err == nil)
}
