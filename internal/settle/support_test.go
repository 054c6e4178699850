package settle_test

import (
	"testing"

	"github.com/idem-go/idem/internal/testenv/leaks"
	"github.com/idem-go/idem/internal/testenv/operations"
)

func TestMain(m *testing.M) { leaks.VerifyTestMain(m) }

var (
	memoryOperation = operations.MemoryOperation
	operationOn     = operations.OperationOn
	wantError       = operations.WantError
	wantAdvice      = operations.WantAdvice
	errDeclined     = operations.ErrDeclined
	busy            = operations.Busy
	nothing         = operations.Nothing
)

type receipt = operations.Receipt

type charge = operations.Charge
