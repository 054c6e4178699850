//go:build snippets

package guide

import (
	"context"

	"github.com/idem-go/idem/transports/idemevent"
	"github.com/idem-go/idem/transports/idemqueue"
)

type Message struct{}

type Order struct{}

type OrderPaid struct {
	ID    string
	Order struct{ ID int64 }
}

var (
	handle func(context.Context, Message) idemqueue.Decision
	ctx    context.Context
	m      Message
	d      *idemevent.Dispatcher[OrderPaid]
)
