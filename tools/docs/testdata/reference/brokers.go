package guide

import (
	"context"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/message/router/middleware"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/transports/idemqueue"
	"github.com/idem-go/idem/transports/idemwatermill"
)

var (
	ctx    context.Context
	orders *idem.Operation
	pub    message.Publisher
	router *message.Router
	retry  middleware.Retry
	m      []byte
	handle func(context.Context, []byte) idemqueue.Decision
)
