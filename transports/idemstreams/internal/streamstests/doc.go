// Package streamstests contains the tests of package idemstreams. They have their own package because go mod tidy
// downloads whatever the tests of an imported package need, and these import SQLite.
package streamstests
