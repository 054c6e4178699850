package testenv

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"net"
)

// RemoteHost looks like another machine, but leads to 127.0.0.1 after [ResolveRemoteHost].
const RemoteHost = "db.idem.test"

// ResolveRemoteHost replaces the process's name servers with one that knows only [RemoteHost]. Call
// it from TestMain.
func ResolveRemoteHost() {
	net.DefaultResolver.PreferGo = true
	net.DefaultResolver.Dial = func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		go answerDNSQuery(server)
		return client, nil
	}
}

// answerDNSQuery speaks DNS over TCP, as RFC 1035 defines it.
func answerDNSQuery(conn net.Conn) {
	defer conn.Close()
	var length uint16
	if binary.Read(conn, binary.BigEndian, &length) != nil {
		return
	}
	query := make([]byte, length)
	if _, err := io.ReadFull(conn, query); err != nil {
		return
	}

	const (
		headerSize = 12
		name       = "\x02db\x04idem\x04test\x00"
		addressIN  = "\x00\x01\x00\x01"
	)
	id := string(query[:2])
	question := string(query[headerSize : headerSize+bytes.IndexByte(query[headerSize:], 0)+1+len(addressIN)])
	reply := id + "\x85\x80\x00\x01\x00\x00\x00\x00\x00\x00" + question // no address
	if question == name+addressIN {
		reply = id + "\x85\x80\x00\x01\x00\x01\x00\x00\x00\x00" + question + question + "\x00\x00\x00\x3c\x00\x04\x7f\x00\x00\x01"
	}
	_, _ = conn.Write(append([]byte{0, byte(len(reply))}, reply...)) // the tests' names are short
}
