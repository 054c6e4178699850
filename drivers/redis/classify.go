package idemredis

import (
	"fmt"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/failure"
)

// wrapError adds the name of the failed call to err. If package driver has an error for this kind of failure, the result
// wraps it too.
func wrapError(operation string, err error) error {
	switch failure.Redis(err) {
	case failure.Refused:
		err = fmt.Errorf("%w: %w", driver.ErrConflict, err)
	case failure.Full:
		err = fmt.Errorf("%w: %w", driver.ErrBusy, err)
	case failure.TooLarge:
		err = fmt.Errorf("%w: %w", driver.ErrTooLarge, err)
	default:
	}
	return fmt.Errorf("idemredis: %s: %w", operation, err)
}
