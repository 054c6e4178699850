//go:build snippets

package guide

import (
	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec/aead"
	"github.com/idem-go/idem/codec/zstd"
	"github.com/idem-go/idem/driver"
)

var (
	store  driver.Driver
	newest []byte
	older  []byte
)
