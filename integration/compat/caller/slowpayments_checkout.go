package main

import "github.com/idem-go/idem"

// unpack.sh leaves this file out of the release's caller.

func init() { //nolint:gochecknoinits // the other files can't name anything in this one
	waiting = func(id string) error { return &idem.Waiting{ID: id} }
	waitingFor, notAccepted, wake, withdraw = idem.WaitingFor, idem.NotAccepted, (*idem.Operation).Wake, idem.Withdraw
}
