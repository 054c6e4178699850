package core_test

import (
	"testing"

	"github.com/idem-go/idem/internal/testenv/leaks"
	"github.com/idem-go/idem/internal/testenv/operations"
)

func TestMain(m *testing.M) { leaks.VerifyTestMain(m) }

var (
	insideTransaction = operations.InsideTransaction
	memoryOperation   = operations.MemoryOperation
	operationOn       = operations.OperationOn
	wantError         = operations.WantError
	wantAdvice        = operations.WantAdvice
	idemError         = operations.IdemError
	reporting         = operations.Reporting
	errDeclined       = operations.ErrDeclined
	reconcileAtOnce   = operations.ReconcileAtOnce
	busy              = operations.Busy
	endsWith          = operations.EndsWith
	nothing           = operations.Nothing
)

type receipt = operations.Receipt

type charge = operations.Charge
