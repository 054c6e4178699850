package guide

import (
	"context"
	"database/sql"
	"strings"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
)
