package guide

import (
	"context"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/transports/idemnats"
	"github.com/idem-go/idem/transports/idemqueue"
)

var (
	ctx            context.Context
	consumer       jetstream.Consumer
	orders         *idem.Operation
	charge         func(context.Context, jetstream.Msg) error
	saveDeadLetter func(context.Context, jetstream.Msg, error) error
)
