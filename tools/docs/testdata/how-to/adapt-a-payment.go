package guide

import (
	"context"
	"time"
)

type Receipt struct{ ID string }

var (
	s struct {
		client struct {
			Find func(context.Context, string) (Receipt, bool, error)
		}
	}
	order       struct{ PlacedAt time.Time }
	ErrDeclined error
)
