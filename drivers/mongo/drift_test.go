package idemmongo_test

import (
	"testing"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/suites/drift"
)

func TestCommandsAndDocumentsAnswerAsTheRulesDo(t *testing.T) {
	t.Parallel()
	drift.Check(t, newApp(t, at(t, testenv.Mongo)).store, 50)
}
