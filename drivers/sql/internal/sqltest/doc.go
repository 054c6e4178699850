// Package sqltest tests the SQL driver from outside, on SQLite and on the servers that are available. setup_test.go and
// servers_test.go have the fixtures. The package has no code besides its tests.
package sqltest
