package main

import (
	"context"
	"crypto/rand"
	"strings"
	"testing"

	"github.com/jmoiron/sqlx"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/idem-go/idem/internal/testenv"
)

// ownSchema creates a schema in PostgreSQL for the test, and returns the URL of a store in it.
func ownSchema(t *testing.T, url string) string {
	t.Helper()
	name := made(t, "postgres", url, "CREATE SCHEMA ", "DROP SCHEMA ", " CASCADE")
	return url + "&search_path=" + name
}

// ownDatabase creates a database in MySQL or MariaDB for the test, and returns the URL of a store
// in it.
func ownDatabase(t *testing.T, dsn string) string {
	t.Helper()
	name := made(t, "mysql", dsn, "CREATE DATABASE ", "DROP DATABASE ", "")
	account, rest, _ := strings.Cut(dsn, "@tcp(")
	host, _, _ := strings.Cut(rest, ")")
	return "mysql://" + account + "@" + host + "/" + name
}

// ownMongoDatabase returns the URL of a store in a new database of MongoDB, which is dropped after
// the test.
func ownMongoDatabase(t *testing.T, url string) string {
	t.Helper()
	name := testenv.UniqueName()
	client, err := mongo.Connect(options.Client().ApplyURI(url))
	testenv.Must(t, err)
	t.Cleanup(func() {
		testenv.Must(t, client.Database(name).Drop(context.Background()))
		testenv.Must(t, client.Disconnect(context.Background()))
	})

	path, parameters, _ := strings.Cut(url, "?")
	return path[:strings.LastIndex(path, "/")+1] + name + "?" + parameters
}

// made creates a schema or a database with a unique name, and drops it after the test.
func made(t *testing.T, driver, dsn, create, drop, cascade string) string {
	t.Helper()
	name := "idem_command_" + strings.ToLower(rand.Text()[:10])
	db, err := sqlx.Open(driver, dsn)
	testenv.Must(t, err)
	db.MustExec(create + name)
	t.Cleanup(func() {
		db.MustExec(drop + name + cascade)
		_ = db.Close()
	})
	return name
}
