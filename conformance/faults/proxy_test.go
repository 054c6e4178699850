package faults_test

import (
	"bufio"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/internal/testenv"
)

// echo starts a server that answers "hello" to each line, and counts the bytes that it gets.
func echo(t *testing.T) (addr string, got *atomic.Int64) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	testenv.Must(t, err)
	t.Cleanup(func() { _ = l.Close() })
	got = new(atomic.Int64)
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				for r := bufio.NewReader(c); ; {
					b, err := r.ReadByte()
					if err != nil {
						return
					}
					got.Add(1)
					if b == '\n' {
						_, _ = c.Write([]byte("hello\n"))
					}
				}
			}()
		}
	}()
	return l.Addr().String(), got
}

func proxied(t *testing.T) (*faults.Proxy, net.Conn, *atomic.Int64) {
	t.Helper()
	addr, got := echo(t)
	p, err := faults.NewProxy(addr)
	testenv.Must(t, err)
	t.Cleanup(func() { _ = p.Close() })
	c, err := net.Dial("tcp", p.Addr())
	testenv.Must(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return p, c, got
}

func ask(c net.Conn) (string, error) {
	if _, err := fmt.Fprintln(c, "hello"); err != nil {
		return "", err
	}
	var answer string
	_, err := fmt.Fscanln(c, &answer)
	return answer, err
}

func TestProxyCutsTheConnectionAtTheGivenMessage(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		at       faults.Direction
		fault    faults.Fault
		arrives  int64  // how many bytes of the second message the server gets
		answered string // what the client gets as the second answer
	}{
		{faults.ToServer, faults.CutBefore, 0, ""},
		{faults.ToServer, faults.CutWithin, 3, ""},
		{faults.ToServer, faults.CutAfter, 6, ""},
		{faults.ToClient, faults.CutBefore, 6, ""},
		{faults.ToClient, faults.CutWithin, 6, "hel"},
		{faults.ToClient, faults.CutAfter, 6, "hello"},
	} {
		p, c, got := proxied(t)
		p.Handle(func(m faults.Message) faults.Fault {
			if m.Direction == tc.at && m.N == 2 {
				return tc.fault
			}
			return faults.Pass
		})
		if answer, err := ask(c); err != nil || answer != "hello" {
			t.Fatal(answer, err)
		}
		if answer, _ := ask(c); answer != tc.answered {
			t.Errorf("%+v: the client got %q", tc, answer)
		}
		if _, err := bufio.NewReader(c).ReadByte(); err == nil {
			t.Errorf("%+v: the connection is still open", tc)
		}
		for deadline := time.Now().Add(time.Minute); got.Load() < 6+tc.arrives && time.Now().Before(deadline); {
			time.Sleep(time.Millisecond)
		}
		if n := got.Load() - 6; n != tc.arrives {
			t.Errorf("%+v: the server got %d bytes", tc, n)
		}
	}
}

func TestProxyStallsUntilItIsCut(t *testing.T) {
	t.Parallel()
	p, c, _ := proxied(t)
	stalled := make(chan struct{})
	p.Handle(func(faults.Message) faults.Fault { close(stalled); return faults.Stall })
	failed := make(chan error)
	go func() { _, err := ask(c); failed <- err }()
	<-stalled
	select {
	case err := <-failed:
		t.Fatalf("the stalled call ended: %v", err)
	case <-time.After(20 * time.Millisecond):
	}
	p.Cut()
	if err := <-failed; err == nil {
		t.Error("the call succeeded after Cut")
	}
}

func TestProxyCountsRoundTrips(t *testing.T) {
	t.Parallel()
	p, c, _ := proxied(t)
	for range 3 {
		if answer, err := ask(c); err != nil || answer != "hello" {
			t.Fatal(answer, err)
		}
	}
	if n := p.RoundTrips(); n != 3 {
		t.Errorf("%d round trips, want 3", n)
	}
}

// greet sends a line, and waits for its answer.
func greet(t *testing.T, c net.Conn) {
	t.Helper()
	_, err := c.Write([]byte("hi\n"))
	testenv.Must(t, err)
	_, err = bufio.NewReader(c).ReadString('\n')
	testenv.Must(t, err)
}

func TestSilentConnectionDeliversLateWhileNewOnesWork(t *testing.T) {
	t.Parallel()
	p, old, got := proxied(t)
	greet(t, old)

	p.Silence(faults.ToServer)
	_, err := old.Write([]byte("late\n"))
	testenv.Must(t, err)
	fresh, err := net.Dial("tcp", p.Addr())
	testenv.Must(t, err)
	defer fresh.Close()
	greet(t, fresh)
	if n := got.Load(); n != 6 {
		t.Errorf("during the silence, the server got %d bytes, want the 6 of two greetings", n)
	}

	p.Deliver()
	_, err = bufio.NewReader(old).ReadString('\n')
	testenv.Must(t, err)
	if n := got.Load(); n != 11 {
		t.Errorf("after the silence, the server has got %d bytes, want 11", n)
	}
}
