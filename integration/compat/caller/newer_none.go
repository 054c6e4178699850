//go:build commit_bab3d10

package main

import "github.com/idem-go/idem"

// This version lacks the options.
var savesValues, wasExecute []idem.WrapOption
