//go:build format1 || commit_e636b79 || commit_bab3d10

package main

import (
	"context"

	"github.com/idem-go/idem/driver"
)

var ofOutbox, ofNotes, ofScopes map[string]scenario

func openKV(context.Context, string) driver.Driver {
	panic("this version has no driver for stores of keys and values")
}
