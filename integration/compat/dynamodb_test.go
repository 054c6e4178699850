package compat_test

import (
	"encoding/json"
	"math"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/servers/dynamo"
)

// dynamoDriver is what a place on DynamoDB has instead of the name of a SQL driver.
const dynamoDriver = "dynamodb"

// proxies holds the [*dynamo.Proxy] of each place by its URL, which is the place's DSN.
var proxies sync.Map

// timeAttributes has the unit of each attribute that holds a time.
var timeAttributes = map[string]time.Duration{
	"written_at": time.Microsecond, "held_until": time.Microsecond, "claimed_at": time.Microsecond, "end": time.Microsecond,
	"resume_at": time.Microsecond, "due_at": time.Microsecond, "ttl": time.Second,
}

var (
	emulator     sync.Mutex
	emulatorUser atomic.Pointer[testing.T] // may need a second place
)

// reserveEmulator keeps other tests off the emulator until t ends. It serves one request at a time,
// so with several tests, requests time out, and their retries pile up in the proxy until that runs
// out of file descriptors.
func reserveEmulator(t *testing.T) {
	t.Helper()
	if emulatorUser.Load() != t {
		emulator.Lock()
		emulatorUser.Store(t)
		t.Cleanup(emulator.Unlock)
	}
}

func newDynamoPlace(t *testing.T) allstores.Place {
	t.Helper()
	reserveEmulator(t)
	proxy := dynamo.NewProxy(t)
	proxies.Store(proxy.URL, proxy)
	return allstores.Place{Driver: dynamoDriver, DSN: proxy.URL, Table: proxy.CreateTable(t)}
}

func proxyOf(place allstores.Place) *dynamo.Proxy {
	proxy, _ := proxies.Load(place.DSN)
	return proxy.(*dynamo.Proxy)
}

func dumpDynamo(t *testing.T, place allstores.Place) (items []string) {
	t.Helper()
	page := proxyOf(place).Call(t, "Scan", dynamo.Object{"TableName": place.Table, "ConsistentRead": true})
	if page["LastEvaluatedKey"] != nil {
		t.Fatal("the items don't fit in one page")
	}

	for _, item := range page["Items"].([]any) {
		text, err := json.Marshal(item)
		testenv.Must(t, err)
		items = append(items, string(text))
	}
	return items
}

func restoreDynamo(t *testing.T, place allstores.Place, items []string, shift time.Duration) {
	t.Helper()
	for _, text := range items {
		var item map[string]dynamo.Object
		testenv.Must(t, json.Unmarshal([]byte(text), &item))
		for name, unit := range timeAttributes {
			number, ok := item[name]["N"].(string)
			if !ok {
				continue
			}
			at, err := strconv.ParseInt(number, 10, 64)
			testenv.Must(t, err)
			if at != math.MaxInt64 {
				item[name]["N"] = strconv.FormatInt(at+int64(shift/unit), 10)
			}
		}
		proxyOf(place).Call(t, "PutItem", dynamo.Object{"TableName": place.Table, "Item": item})
	}
}
