package dynamo

import (
	_ "embed"
	"encoding/json"
	"net/http"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

// TableDefinition is the CreateTable request for the driver's table, without a name.
//
//go:embed table.json
var TableDefinition string

// PlainTableDefinition is the same for an application's table, whose only key is the string "id".
const PlainTableDefinition = `{
	"BillingMode": "PAY_PER_REQUEST",
	"AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
	"KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}]
}`

// Object is a JSON object in DynamoDB's wire format.
type Object = map[string]any

// CreateTable creates a table for the driver and returns its name. The table is deleted when the
// test ends. Its TTL is on, although moto never deletes an item.
func (p *Proxy) CreateTable(tb testing.TB) string {
	tb.Helper()

	name := p.CreateTableFrom(tb, TableDefinition)
	p.Call(tb, "UpdateTimeToLive", Object{"TableName": name, "TimeToLiveSpecification": Object{"Enabled": true, "AttributeName": "ttl"}})
	return name
}

// CreateTableFrom is like [Proxy.CreateTable] for any definition, and leaves TTL off.
func (p *Proxy) CreateTableFrom(tb testing.TB, definition string) string {
	tb.Helper()

	var request Object
	testenv.Must(tb, json.Unmarshal([]byte(definition), &request))
	name := testenv.UniqueName()
	request["TableName"] = name

	p.Call(tb, "CreateTable", request)
	tb.Cleanup(func() { p.Call(tb, "DeleteTable", Object{"TableName": name}) })
	return name
}

// Call sends a request that must succeed, and returns the response. The request is neither faulted
// nor recorded.
func (p *Proxy) Call(tb testing.TB, operation string, request Object) (response Object) {
	tb.Helper()

	body, err := json.Marshal(request)
	testenv.Must(tb, err)
	got := p.forward(Request{Operation: operation, Body: body})
	if got.status != http.StatusOK {
		tb.Fatalf("%s returned status %d: %s", operation, got.status, got.body)
	}
	testenv.Must(tb, json.Unmarshal(got.body, &response))
	return response
}
