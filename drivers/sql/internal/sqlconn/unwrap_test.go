package sqlconn

import (
	sqldriver "database/sql/driver"
	"fmt"
	"strings"
	"testing"
)

type rawWrapper func() sqldriver.Conn

func (w rawWrapper) Raw() sqldriver.Conn { return w() }

type unwrappingWrapper func() sqldriver.Conn

func (w unwrappingWrapper) Unwrap() sqldriver.Conn { return w() }

func TestConnectionIsFoundInsideAWrapper(t *testing.T) {
	t.Parallel()
	inner := new(fakeConn)
	get := func() sqldriver.Conn { return inner }
	type withFields struct {
		name   string
		unset  *fakeConn
		logger fmt.Stringer
		conn   any
	}
	fields := withFields{name: "tracer", unset: nil, logger: new(strings.Builder), conn: inner}

	for name, c := range map[string]struct {
		wrapper any
		want    sqldriver.Conn
	}{
		"a Raw method":      {rawWrapper(get), inner},
		"an Unwrap method":  {unwrappingWrapper(get), inner},
		"a struct":          {fields, inner},
		"a pointer":         {&fields, inner},
		"a concrete field":  {struct{ conn *fakeConn }{inner}, inner},
		"no connection":     {withFields{name: "tracer"}, nil},
		"not even a struct": {get, nil},
	} {
		if got := Unwrap(c.wrapper); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
