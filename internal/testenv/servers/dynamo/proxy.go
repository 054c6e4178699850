// Package dynamo connects tests to moto, an emulator of DynamoDB, through a proxy that records
// requests and injects faults.
//
// It doesn't import the AWS SDK, so any module can use it. Give a client [Proxy.URL] as its
// endpoint, [Region], and dummy credentials, or give a program [Proxy.Env].
package dynamo

import (
	"bytes"
	"context"
	"encoding/json"
	"hash/crc32"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/idem-go/idem/internal/testenv"
)

// Region is the region of all tables.
const Region = "us-east-1"

const (
	targetPrefix = "DynamoDB_20120810."
	contentType  = "application/x-amz-json-1.0"
)

// Request is a request that a client sent to the proxy.
type Request struct {
	Operation string // for example, "PutItem"
	Index     string // the index that a query or a scan reads
	Retry     bool   // the SDK sent the request before
	Body      []byte

	Response []byte // set only by [Proxy.TakeRequests]; empty if the reply was lost
}

// Proxy forwards one request at a time, because moto isn't atomic under concurrency. Its methods
// may be called concurrently.
type Proxy struct {
	URL string // the endpoint for clients

	motoURL   string
	transport http.Transport
	motoMu    sync.Mutex // held while moto works on a request

	clockAhead atomic.Int64 // a duration; see SetClockAhead

	mu         sync.Mutex
	choose     func(Request) Fault
	requests   []Request
	indexReads map[string]reply // the last reply for each part of an index
}

// NewProxy starts a proxy that stops when the test ends. Without moto, it skips the test; see
// [testenv.Backend].
func NewProxy(tb testing.TB) *Proxy {
	tb.Helper()

	p := &Proxy{motoURL: testenv.Backend(tb, testenv.DynamoDB), indexReads: make(map[string]reply)}
	if parsed, err := url.Parse(p.motoURL); err != nil || !net.ParseIP(parsed.Hostname()).IsLoopback() {
		tb.Fatal("IDEM_TEST_DYNAMODB must be the URL of an emulator on loopback, such as http://127.0.0.1:5000")
	}

	server := httptest.NewServer(http.HandlerFunc(p.serve))
	tb.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
		p.transport.CloseIdleConnections()
	})
	p.URL = server.URL
	return p
}

// Env returns the variables, as NAME=value, that make the SDK's default configuration use only the
// proxy and dummy credentials.
func (p *Proxy) Env() []string {
	return []string{
		"AWS_ENDPOINT_URL=" + p.URL,
		"AWS_ENDPOINT_URL_DYNAMODB=" + p.URL,
		"AWS_IGNORE_CONFIGURED_ENDPOINT_URLS=false",
		"AWS_REGION=" + Region,
		"AWS_ACCESS_KEY_ID=test",
		"AWS_SECRET_ACCESS_KEY=test",
		"AWS_SESSION_TOKEN=",
		"AWS_PROFILE=",
		"AWS_DEFAULT_PROFILE=",
		"AWS_CONFIG_FILE=" + os.DevNull,
		"AWS_SHARED_CREDENTIALS_FILE=" + os.DevNull,
		"AWS_EC2_METADATA_DISABLED=true",
	}
}

// Inject makes the proxy call choose before each request, or stops the faults if choose is nil.
// choose is called concurrently, and may block to delay its request.
func (p *Proxy) Inject(choose func(Request) Fault) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.choose = choose
}

// SetClockAhead moves the time in the Date header of all responses by d.
func (p *Proxy) SetClockAhead(d time.Duration) { p.clockAhead.Store(int64(d)) }

// TakeRequests returns the requests that finished since the last call.
func (p *Proxy) TakeRequests() []Request {
	p.mu.Lock()
	defer p.mu.Unlock()
	requests := p.requests
	p.requests = nil
	return requests
}

// reply is an HTTP response. The zero reply stands for a broken connection.
type reply struct {
	status int
	body   []byte
}

func (p *Proxy) serve(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	request := Request{
		Operation: strings.TrimPrefix(r.Header.Get("X-Amz-Target"), targetPrefix),
		Index:     parseBody(body).IndexName,
		Retry:     !strings.HasPrefix(r.Header.Get("Amz-Sdk-Request")+";", "attempt=1;"),
		Body:      body,
	}

	got := p.respond(request, p.faultFor(request))
	request.Response = got.body
	p.mu.Lock()
	p.requests = append(p.requests, request)
	p.mu.Unlock()

	if got.status == 0 {
		panic(http.ErrAbortHandler)
	}
	w.Header().Set("Content-Type", contentType)
	w.Header().Set("Date", time.Now().Add(time.Duration(p.clockAhead.Load())).UTC().Format(http.TimeFormat))
	w.Header().Set("X-Amz-Crc32", strconv.FormatUint(uint64(crc32.ChecksumIEEE(got.body)), 10))
	w.WriteHeader(got.status)
	_, _ = w.Write(got.body)
}

func (p *Proxy) faultFor(r Request) Fault {
	p.mu.Lock()
	choose := p.choose
	p.mu.Unlock()

	if choose == nil {
		return NoFault
	}
	return choose(r)
}

// forward sends the requests with no others in between, even if their client is gone. It returns
// the last reply.
func (p *Proxy) forward(requests ...Request) (last reply) {
	p.motoMu.Lock()
	defer p.motoMu.Unlock()

	for _, r := range requests {
		var err error
		if last, err = p.send(r); err != nil {
			return errorReply(http.StatusBadGateway, "EmulatorUnreachable", Object{"message": err.Error()})
		}
	}
	return last
}

func (p *Proxy) send(r Request) (reply, error) {
	request, err := http.NewRequestWithContext(context.Background(), http.MethodPost, p.motoURL, bytes.NewReader(r.Body))
	if err != nil {
		return reply{}, err
	}
	request.Header.Set("Content-Type", contentType)
	request.Header.Set("X-Amz-Target", targetPrefix+r.Operation)
	// moto reads the service and the region from this header, and doesn't check the signature.
	request.Header.Set("Authorization", "AWS4-HMAC-SHA256 Credential=test/20260101/"+Region+"/dynamodb/aws4_request, SignedHeaders=host, Signature=0")

	response, err := p.transport.RoundTrip(request)
	if err != nil {
		return reply{}, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return reply{response.StatusCode, body}, err
}

// requestBody has the parts of a request that the proxy reads.
type requestBody struct {
	TableName                 string
	IndexName                 string
	ExclusiveStartKey         Object
	ExpressionAttributeValues map[string]struct{ S string }
	TransactItems             []struct{}
}

func parseBody(body []byte) (parsed requestBody) {
	_ = json.Unmarshal(body, &parsed) //nolint:musttag // the fields have DynamoDB's names; moto reports invalid requests
	return parsed
}
