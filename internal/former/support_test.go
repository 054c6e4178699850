package former_test

import (
	"testing"

	"github.com/idem-go/idem/internal/testenv/leaks"
	"github.com/idem-go/idem/internal/testenv/operations"
)

func TestMain(m *testing.M) { leaks.VerifyTestMain(m) }

var (
	operationOn = operations.OperationOn
	wantError   = operations.WantError
)
