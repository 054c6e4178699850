// Package urltests contains the tests of package stores. They have their own package because go mod tidy downloads
// whatever the tests of an imported package need, and these import SQLite.
package urltests
