package main

import (
	"encoding/json"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/dynamo"
)

// useDynamoDB points the AWS SDK at the emulator, both in this process and in the commands that it
// starts.
func useDynamoDB(t *testing.T) *dynamo.Proxy {
	t.Helper()
	proxy := dynamo.NewProxy(t)
	for _, variable := range proxy.Env() {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, value)
	}
	return proxy
}

//nolint:paralleltest // sets the environment
func TestConsoleShowsAndChangesDynamoDBRecords(t *testing.T) {
	store := "dynamodb://" + useDynamoDB(t).CreateTable(t)
	changeInConsole(t, store)

	address := startConsole(t, "--store", store)
	for page, want := range map[string]string{"": "payments", "records": "pay-42"} {
		if got, err := get(t, address+page); err != nil || got.status != http.StatusOK || !strings.Contains(got.body, want) {
			t.Errorf("page %q: got %+v, %v, want %q", page, got, err, want)
		}
	}
}

//nolint:paralleltest // sets the environment
func TestDynamoDBServesTheGateway(t *testing.T) {
	store := "dynamodb://" + useDynamoDB(t).CreateTable(t)
	p := start(t, "--upstream", upstream(t), "--store", store, "--store-timeout", "1m")
	for range 2 {
		if got := p.post("/pay", "pay-42", "500"); got.status != http.StatusCreated || got.body != `{"payment":1}` {
			t.Errorf("got %+v, want status 201 and the first payment", got)
		}
	}
	for _, line := range []string{"list", "show pay-42"} {
		if got := command(t, append(strings.Fields(line), "--store", store)...); got.status != 0 || !strings.Contains(got.stdout, "pay-42") {
			t.Errorf("%s: got %+v, want the gateway's record", line, got)
		}
	}
}

//nolint:paralleltest // sets the environment
func TestCommandsCheckTheDynamoDBTableButNeverCreateIt(t *testing.T) {
	const definition = "stores.md#create-the-table"
	proxy := useDynamoDB(t)
	missing := testenv.UniqueName()
	ready := proxy.CreateTable(t)
	withoutTTL := proxy.CreateTableFrom(t, dynamo.TableDefinition)
	withoutIndex := proxy.CreateTableFrom(t, strings.Replace(dynamo.TableDefinition, `"due"`, `"other"`, 1))

	for _, step := range []struct {
		command, table string
		status         int
		text           string
	}{
		{"migrate", missing, 1, definition},
		{"migrate --print", missing, 1, definition},
		{"serve --upstream " + upstream(t), missing, 1, definition},
		{"console", missing, 1, definition},
		{"doctor", missing, 1, definition},
		{"list", missing, 1, definition},
		{"migrate", withoutIndex, 1, `is missing global secondary index "due"`},
		{"migrate", withoutTTL, 0, "TTL is off"},
		{"migrate", ready, 0, "up to date"},
		{"doctor", ready, 0, "in sync"},
		{"purge", ready, 0, "0 expired records"},
		{"show pay-42", ready, 3, "no record found"},
	} {
		got := command(t, append(strings.Fields(step.command), "--store", "dynamodb://"+step.table)...)
		if got.status != step.status || !strings.Contains(got.stdout+got.stderr, step.text) {
			t.Errorf("%s: got %+v, want status %d and %q", step.command, got, step.status, step.text)
		}
	}
}

//nolint:paralleltest // sets the environment
func TestDoctorShowsHowFarDynamoDBsClockIsOff(t *testing.T) {
	const offset = 150 * time.Minute // the half hour allows for a slow response
	proxy := useDynamoDB(t)
	store := "dynamodb://" + proxy.CreateTable(t)

	for ahead, direction := range map[time.Duration]string{offset: "ahead of", -offset: "behind"} {
		proxy.SetClockAhead(ahead)
		got := command(t, "doctor", "--store", store)
		row := regexp.MustCompile(`2h\d+m\d+s ` + direction + " this machine")
		if got.status != 1 || !row.MatchString(got.stdout) || strings.Count(got.stdout, "ynchronize") != 1 {
			t.Errorf("got %+v, want status 1, a row that matches %q, and the driver's advice once", got, row)
		}

		var health healthJSON
		testenv.Must(t, json.Unmarshal([]byte(command(t, "doctor", "--json", "--store", store).stdout), &health))
		if shown := time.Duration(health.ClockAheadMS) * time.Millisecond; (shown - ahead).Abs() > time.Minute {
			t.Errorf("the JSON shows the store %v ahead, want %v", shown, ahead)
		}
	}
}
