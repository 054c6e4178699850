package guide

import (
	"context"
	"time"

	"github.com/redis/rueidis"

	"github.com/idem-go/idem"
	idemredis "github.com/idem-go/idem/drivers/redis"
)
