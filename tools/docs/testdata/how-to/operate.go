package guide

import (
	"context"
	"errors"
	"net/http"
	"os/signal"
	"syscall"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/idemotel"
)

var (
	ctx      context.Context
	store    driver.Driver
	payments *idem.Operation
	events   *idem.Operation
)
