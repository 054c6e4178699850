//go:build snippets

package guide

import (
	"context"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/idemconfig"
)

var (
	ctx    context.Context
	config idemconfig.Config
	pay    func(context.Context) error
)
