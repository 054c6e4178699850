//go:build snippets

package guide

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/conformance/faults"
	idemmemory "github.com/idem-go/idem/drivers/memory"
)
