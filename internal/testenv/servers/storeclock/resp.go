package storeclock

import (
	"bytes"
	"fmt"
	"net"
	"strconv"
)

// respConn is a connection to Redis that rewrites each command. Clients write to a connection from
// one goroutine at a time.
type respConn struct {
	net.Conn
	rewrite func(command []string) []string
	pending []byte // the beginning of a command
}

func (c *respConn) Write(p []byte) (int, error) {
	c.pending = append(c.pending, p...)

	var out []byte
	for {
		command, rest, ok := cutCommand(c.pending)
		if !ok {
			break
		}
		c.pending = rest
		out = appendCommand(out, c.rewrite(command))
	}

	if _, err := c.Conn.Write(out); err != nil {
		return 0, err
	}
	return len(p), nil
}

// cutCommand parses the first command, which is an array of strings. It returns false if the
// command is incomplete.
func cutCommand(data []byte) (command []string, rest []byte, ok bool) {
	count, rest, ok := cutLength(data)
	if !ok {
		return nil, nil, false
	}
	for range count {
		var size int
		size, rest, ok = cutLength(rest)
		if !ok || len(rest) < size+len("\r\n") {
			return nil, nil, false
		}
		command = append(command, string(rest[:size]))
		rest = rest[size+len("\r\n"):]
	}
	return command, rest, true
}

// cutLength parses a line such as "*3" or "$12".
func cutLength(data []byte) (length int, rest []byte, ok bool) {
	line, rest, ok := bytes.Cut(data, []byte("\r\n"))
	if !ok {
		return 0, nil, false
	}
	length, err := strconv.Atoi(string(line[1:]))
	return length, rest, err == nil
}

func appendCommand(out []byte, command []string) []byte {
	out = fmt.Appendf(out, "*%d\r\n", len(command))
	for _, arg := range command {
		out = fmt.Appendf(out, "$%d\r\n", len(arg))
		out = append(out, arg...)
		out = append(out, "\r\n"...)
	}
	return out
}
