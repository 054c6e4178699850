package stores

import (
	"errors"
	"net"
	"os"
	"testing"
	"time"

	"github.com/idem-go/idem/internal/testenv"
)

func TestSilentServerDoesNotKeepAConnectionOfThePool(t *testing.T) {
	t.Parallel()
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	testenv.Must(t, err)
	defer silent.Close()
	p, err := newPool("postgres", "postgres://idem@"+silent.Addr().String()+"/idem?sslmode=disable")
	testenv.Must(t, err)
	defer p.db.Close()
	(&Store{pool: p}).Limit(1, 10*time.Millisecond)

	var timeout net.Error
	if err := p.db.PingContext(t.Context()); !errors.As(err, &timeout) || !timeout.Timeout() {
		t.Errorf("got %v, want %v", err, os.ErrDeadlineExceeded)
	}
	if got := p.db.Stats(); got.MaxOpenConnections != 1 || got.OpenConnections != 0 {
		t.Errorf("got %+v, want a limit of one connection, and none open", got)
	}
}
