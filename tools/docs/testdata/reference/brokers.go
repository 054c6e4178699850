package guide

import (
	"context"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/transports/idemqueue"
	"github.com/idem-go/idem/transports/idemrabbitmq"
	"github.com/idem-go/idem/transports/idemwatermill"
)

var (
	ctx    context.Context
	orders *idem.Operation
	conn   *amqp.Connection
	charge func(context.Context, amqp.Delivery) error
	pub    message.Publisher
	router *message.Router
	retry  middleware.Retry
	m      []byte
	handle func(context.Context, []byte) idemqueue.Decision
)
