package guide

import (
	"context"
	"errors"

	"github.com/idem-go/idem"
)

var errNotSent error
