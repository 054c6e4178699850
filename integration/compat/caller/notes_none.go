//go:build commit_5e5d2ed

package main

import (
	"context"

	"github.com/idem-go/idem"
)

func keepingDeadLetters() []idem.OperationOption { return nil }

func retriedDeadLetter(context.Context, *play) string { return "this version keeps no dead letters" }

var halfRetriedDeadLetter = retriedDeadLetter
