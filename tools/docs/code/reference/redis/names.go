//go:build snippets

package guide

import (
	"context"

	"github.com/redis/rueidis"

	"github.com/idem-go/idem"
	idemredis "github.com/idem-go/idem/drivers/redis"
)

var ctx context.Context
