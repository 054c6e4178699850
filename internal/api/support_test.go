package idem_test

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
)
