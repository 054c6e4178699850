package httpclient

import (
	"errors"
	"net"
	"net/http"
	"syscall"
	"testing"
	"time"
)

// Only a dial error proves that nothing was sent, so an order that receives its own timeout instead can't fall back.
func TestDialToAServerThatDropsPacketsFailsBeforeAPaymentsDeadline(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("it waits five seconds for the dial")
	}
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()

	// Linux ignores new connections while a listener's queue is full, and this makes room for only one.
	raw, err := listener.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	var listenErr error
	if err := raw.Control(func(fd uintptr) { listenErr = syscall.Listen(int(fd), 0) }); err != nil || listenErr != nil {
		t.Fatal(err, listenErr)
	}
	queued, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer queued.Close()

	client := New()
	client.Transport.(*http.Transport).Proxy = nil
	err = post(t.Context(), client, "http://"+listener.Addr().String(), 20*time.Second)
	if failed, ok := errors.AsType[*net.OpError](err); !ok || failed.Op != "dial" {
		t.Errorf("got %v, want a dial error", err)
	}
}
