package guide

import (
	"context"
	"time"

	"github.com/idem-go/idem"
)

type Receipt struct{ ID string }

var (
	s struct {
		client struct {
			Find func(context.Context, string) (Receipt, bool, error)
		}
	}
	ctx         context.Context
	dueAt       time.Time
	ErrDeclined error
)
