package guide

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/transports/idemnats"
	"github.com/idem-go/idem/transports/idemqueue"
)

type Order struct{ Grams int }

var (
	ctx            context.Context
	db             *sql.DB
	js             jetstream.JetStream
	orders         *idem.Operation
	provider       func(context.Context, string, int) (string, error)
	ErrRefused     error
	ErrUnavailable error
)
