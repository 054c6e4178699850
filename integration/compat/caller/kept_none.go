//go:build format1 || commit_e636b79

package main

import (
	"context"

	"github.com/idem-go/idem/driver"
)

var ofKeptCalls map[string]scenario

func openMongo(context.Context, string, string) driver.Driver {
	panic("this version has no driver for MongoDB")
}

// ofNewerRecords needs kept steps too.
var ofNewerRecords map[string]scenario
