// Package sqldial lets a SQL store that was opened by URL watch its own sockets.
//
// Package stores/internal/sqlpool passes an [Option] along with idemsql's own options, and package
// idemsql looks for it. idemsql exports no such option, because only package sockets can create the
// sockets that it needs.
//
// This isn't part of package sockets, because the Redis store uses that package and must not link
// database/sql.
package sqldial

import (
	"database/sql/driver"

	"github.com/idem-go/idem/internal/driverkit/sockets"
)

// Dialer opens connections for a store that was opened by URL, which lets the store's watchdog
// observe their sockets.
type Dialer struct {
	sockets.Watched

	Connector driver.Connector // opens connections outside any pool
}

// Option is an idemsql.Option that gives the store a [Dialer], and does nothing else.
type Option interface {
	Dialer() *Dialer
}
