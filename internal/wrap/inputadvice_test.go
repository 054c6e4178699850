package wrap_test

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

// enqueueOnce stores a job with the input, and waits for it.
func enqueueOnce[In any](t *testing.T, in In) error {
	t.Helper()
	op := memoryOperation(t, idem.AtLeastOnce)
	enqueue, err := idem.Later(op, "send", idem.KeyOf(func(In) string { return "order-7" }), func(context.Context, In) error { return nil }, idem.WithoutFingerprint())
	testenv.Must(t, err)
	defer func() { testenv.Must(t, op.Drain(t.Context())) }()
	return enqueue(t.Context(), in)
}

func TestAdviceForAnExportedFieldThatIsLostNamesTheTagThatWorks(t *testing.T) {
	t.Parallel()
	type before struct {
		ID     string
		Client *http.Client `json:"-"`
	}
	err := enqueueOnce(t, before{"order-7", new(http.Client)})
	wantAdvice(t, err, idem.ErrConfig, `msgpack:"-"`)
	if strings.Contains(err.Error(), "export it") {
		t.Errorf("got %q, although the field is exported", err)
	}

	type after struct {
		ID     string
		Client *http.Client `json:"-" msgpack:"-"`
	}
	testenv.Must(t, enqueueOnce(t, after{"order-7", new(http.Client)}))
}

type panickingCode struct{ code string }

func (c *panickingCode) MarshalText() ([]byte, error) { return []byte(c.code), nil }
func (*panickingCode) UnmarshalText([]byte) error     { panic("the currency table is not loaded") }

func TestInputThatPanicsWhileItIsDecodedIsRefusedWithThePanic(t *testing.T) {
	t.Parallel()
	err := enqueueOnce(t, struct{ Currency *panickingCode }{&panickingCode{"EUR"}})
	wantAdvice(t, err, idem.ErrConfig, "panic: the currency table is not loaded")
}
