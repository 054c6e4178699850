package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/creack/pty"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	teststores "github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/stores"
)

// memoryStores maps the name in a testmemory URL to its store.
var memoryStores = sync.OnceValue(func() *sync.Map {
	byName := new(sync.Map)
	stores.Register("testmemory", func(_ context.Context, u stores.URL, _ stores.Options) (stores.Store, error) {
		store, _ := byName.Load(u.Name)
		return stores.Store{Driver: store.(driver.Driver), Close: func() error { return nil }}, nil
	})
	return byName
})

// A session runs commands inside the test's process, on a memory store and a simulated clock.
type session struct {
	t     *testing.T
	store driver.Driver
	name  string

	onOutput func() // called before the next write to standard output, unless it's nil
}

func inSession(t *testing.T, test func(s *session)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := &session{t: t, store: teststores.Memory(t), name: rand.Text()}
		memoryStores().Store(s.name, s.store)
		defer memoryStores().Delete(s.name)
		test(s)
	})
}

func (s *session) operation(name idem.Alias, g idem.Guarantee, opts ...idem.OperationOption) *idem.Operation {
	s.t.Helper()
	return teststores.Operation(s.t, name, s.store, g, opts...)
}

type outputFunc func([]byte) (int, error)

func (f outputFunc) Write(p []byte) (int, error) { return f(p) }

func (s *session) runWithInput(in io.Reader, line string) printed {
	var out bytes.Buffer
	stdout := outputFunc(func(p []byte) (int, error) {
		if first := s.onOutput; first != nil {
			s.onOutput = nil
			first()
		}
		return out.Write(p)
	})
	status := run(s.t.Context(), append(strings.Fields(line), "--store", "testmemory://store#"+s.name), in, stdout, &out)
	return printed{t: s.t, line: line, raw: out.String(), text: strings.Join(strings.Fields(out.String()), " "), status: status}
}

// run runs a command whose arguments contain no spaces.
func (s *session) run(line string) printed { return s.runWithInput(nil, line) }

// change runs a command that changes a record, without a prompt.
func (s *session) change(line string) printed { return s.run(line + " --why test --yes") }

// decline runs a command that changes a record, and responds to its prompt with no.
func (s *session) decline(line string) printed {
	s.t.Helper()
	keyboard, terminal, err := pty.Open()
	testenv.Must(s.t, err)
	defer func() { testenv.Must(s.t, errors.Join(keyboard.Close(), terminal.Close())) }()
	testenv.Must(s.t, testenv.ErrorOf(keyboard.WriteString("n\n")))
	return s.runWithInput(terminal, line+" --why test")
}

// printed is both outputs of a command.
type printed struct {
	t         *testing.T
	line, raw string
	text      string // raw, with a single space between words
	status    int
}

// wants checks the exit status, and that the output has each text. A text that begins with "no: "
// must be missing instead.
func (p printed) wants(status int, texts ...string) {
	p.t.Helper()
	ok := p.status == status
	for _, text := range texts {
		text, unwanted := strings.CutPrefix(text, "no: ")
		ok = ok && strings.Contains(p.text, text) != unwanted
	}
	if !ok {
		p.t.Errorf("%s: got the status %d and %q, want %d and %q", p.line, p.status, p.text, status, texts)
	}
}
