package idemmemory

import (
	"context"
	"errors"

	"github.com/idem-go/idem/driver"
)

// Announce returns [errors.ErrUnsupported].
//
// Deprecated: entries of the local cache expire; see idem.LocalCacheAge.
func (*Store) Announce(context.Context, driver.AnnounceParams) (driver.AnnounceResult, error) {
	return driver.AnnounceResult{Stop: func() {}}, errors.ErrUnsupported
}
