package guide

import (
	"context"
	"encoding/json"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/transports/idemnats"
	"github.com/idem-go/idem/transports/idemqueue"
)

type Message struct{}

type Order struct{}

var (
	consumer jetstream.Consumer
	charge   func(context.Context, jetstream.Msg) error
	handle   func(context.Context, Message) idemqueue.Decision
	m        Message
	ctx      context.Context
	orders   *idem.Operation
	err      error

	saveDeadLetter func(context.Context, jetstream.Msg, error) error
)
