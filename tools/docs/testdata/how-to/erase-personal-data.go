package guide

import (
	"context"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec/aead"
	"github.com/idem-go/idem/codec/zstd"
	"github.com/idem-go/idem/driver"
)

var (
	ctx      context.Context
	key      string
	store    driver.Driver
	payments *idem.Operation
	newest   []byte
	older    []byte
)
