package classification_test

import (
	"bufio"
	"database/sql"
	"encoding/binary"
	"io"
	"maps"
	"net"
	"net/smtp"
	"slices"
	"testing"
	"time"

	"github.com/bradfitz/gomemcache/memcache"
	"github.com/gocql/gocql"
	mssql "github.com/microsoft/go-mssqldb"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/idem-go/idem/internal/testenv"
)

// The clients in this file talk to servers that know just enough of their protocols to fail.

// serve returns the address of a server that calls handle for each connection.
func serve(t *testing.T, handle func(c net.Conn)) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	testenv.Must(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for {
			c, err := listener.Accept()
			if err != nil {
				return
			}
			go func() {
				handle(c)
				_ = c.Close()
			}()
		}
	}()
	return listener.Addr().String()
}

// serveFrames returns the address of a server for frames whose header has the given size.
func serveFrames(t *testing.T, size int, bodySize func(header []byte) int, reply func(header, body []byte) []byte) string {
	t.Helper()
	return serve(t, func(c net.Conn) {
		for {
			header := make([]byte, size)
			if _, err := io.ReadFull(c, header); err != nil {
				return
			}
			body := make([]byte, bodySize(header))
			if _, err := io.ReadFull(c, body); err != nil {
				return
			}
			_, _ = c.Write(reply(header, body))
		}
	})
}

// mongoServer answers an insert with the given document.
func mongoServer(t *testing.T, inserted bson.M) string {
	t.Helper()
	const headerSize = 21 // of OP_MSG, with its flags and the kind of its first section
	bodySize := func(header []byte) int { return int(binary.LittleEndian.Uint32(header)) - headerSize }
	return serveFrames(t, headerSize, bodySize, func(header, body []byte) []byte {
		answer := bson.M{"ok": 1, "isWritablePrimary": true, "maxWireVersion": 21, "maxBsonObjectSize": 1 << 20, "maxMessageSizeBytes": 1 << 20, "maxWriteBatchSize": 9}
		if bson.Raw(body).Index(0).Key() == "insert" {
			maps.Copy(answer, inserted)
		}
		doc, _ := bson.Marshal(answer)
		size := binary.LittleEndian.AppendUint32(nil, uint32(headerSize+len(doc)))
		requestID, opcode := header[4:8], header[12:16]
		return slices.Concat(size, requestID, requestID, opcode, make([]byte, 5), doc)
	})
}

func TestMongoDBErrors(t *testing.T) {
	t.Parallel()
	insert := func(answer bson.M) error {
		api := options.ServerAPI(options.ServerAPIVersion1)
		client, err := mongo.Connect(options.Client().SetHosts([]string{mongoServer(t, answer)}).SetDirect(true).SetServerAPIOptions(api))
		testenv.Must(t, err)
		defer func() { _ = client.Disconnect(t.Context()) }()
		_, err = client.Database("shop").Collection("orders").InsertOne(t.Context(), bson.M{})
		return err
	}
	table{
		"failover without a label": {insert(bson.M{"ok": 0, "code": 10107}), transient},
		"label":                    {insert(bson.M{"ok": 0, "code": 267, "errorLabels": bson.A{"TransientTransactionError"}}), transient},
		"write concern":            {insert(bson.M{"n": 1, "writeConcernError": bson.M{"code": 100}}), transient},
		"duplicate key":            {insert(bson.M{"writeErrors": bson.A{bson.M{"index": 0, "code": 11000}}}), domain},
	}.check(t)
}

// sqlServer answers the login with an error.
func sqlServer(t *testing.T, number uint32, severity byte) string {
	t.Helper()
	const headerSize, prelogin = 8, 0x12
	bodySize := func(header []byte) int { return int(binary.BigEndian.Uint16(header[2:])) - headerSize }
	return serveFrames(t, headerSize, bodySize, func(header, _ []byte) []byte {
		body := []byte{1, 0, 6, 0, 1, 0xff, 2} // no encryption
		if header[0] != prelogin {
			failure := slices.Concat([]byte{0xaa, 14, 0}, binary.LittleEndian.AppendUint32(nil, number), []byte{1, severity}, make([]byte, 8))
			done := append([]byte{0xfd, 2}, make([]byte, 11)...)
			body = slices.Concat(failure, done)
		}
		return append([]byte{4, 1, 0, byte(headerSize + len(body)), 0, 0, 1, 0}, body...)
	})
}

func TestSQLServerErrors(t *testing.T) {
	t.Parallel()
	ping := func(number uint32, severity byte) error {
		connector, err := mssql.NewConnector("sqlserver://dummy@" + sqlServer(t, number, severity) + "?encrypt=disable")
		testenv.Must(t, err)
		db := sql.OpenDB(connector)
		defer func() { _ = db.Close() }()
		return db.PingContext(t.Context())
	}
	table{
		"deadlock":      {ping(1205, 13), transient},
		"full log":      {ping(9002, 17), transient},
		"duplicate key": {ping(2627, 14), domain},
	}.check(t)
}

func TestCassandraThatDropsConnectionsIsTransient(t *testing.T) {
	t.Parallel()
	_, err := gocql.NewCluster(serve(t, func(net.Conn) {})).CreateSession()
	table{
		"no session":  {err, transient},
		"no response": {gocql.ErrTimeoutNoResponse, transient},
		"no hosts":    {gocql.ErrNoConnections, transient},
		"no row":      {gocql.ErrNotFound, domain},
	}.check(t)
}

func TestMemcachedErrors(t *testing.T) {
	t.Parallel()
	swap := func(reply string) error {
		client := memcache.New(serve(t, func(c net.Conn) {
			_, _ = bufio.NewReader(c).ReadString('\n')
			_, _ = io.WriteString(c, reply+"\r\n")
		}))
		client.Timeout = time.Minute
		defer func() { _ = client.Close() }()
		return client.CompareAndSwap(&memcache.Item{Key: "stock"})
	}
	table{
		"out of memory": {swap("SERVER_ERROR out of memory storing object"), transient},
		"conflict":      {swap("EXISTS"), transient},
		"not found":     {swap("NOT_FOUND"), domain},
	}.check(t)
}

func TestSMTPErrors(t *testing.T) {
	t.Parallel()
	dial := func(reply string) error {
		_, err := smtp.Dial(serve(t, func(c net.Conn) { _, _ = io.WriteString(c, reply+"\r\n") }))
		return err
	}
	table{
		"try later": {dial("421 busy"), transient},
		"refused":   {dial("554 no"), domain},
		"no login":  {dial("530 5.7.0 log in first"), transient},
		"bad login": {dial("535 5.7.8 wrong password"), transient},
	}.check(t)
}
