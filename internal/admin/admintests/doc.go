// Package admintests tests package admin. These tests have their own package because go mod tidy downloads
// whatever an imported package's tests need, and they import SQLite.
package admintests
