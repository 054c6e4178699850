package idemtest

// This file builds the versions of a service that the tests of WithEarlierVersions compare.

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/codec/aead"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemhttp"
	"github.com/idem-go/idem/transports/idemqueue"
)

type version = func(*Process) Call

// body declares a function's effects, and returns the function.
type body func(*Process) func(context.Context) (string, error)

func sendFor(ctx context.Context, e *Effect, purpose string) (string, error) {
	run, _ := idem.FromContext(ctx)
	return e.Do(ctx, run.StepKey(purpose))
}

func effectFor(name, purpose string, opts ...EffectOption) body {
	return func(p *Process) func(context.Context) (string, error) {
		e := p.Effect(name, append(opts, Keyed())...)
		return func(ctx context.Context) (string, error) { return sendFor(ctx, e, purpose) }
	}
}

var (
	charging = effectFor("charge", "charge")
	shipping = effectFor("ship", "ship")
)

func chargingWithOwnKey(p *Process) func(context.Context) (string, error) {
	e := p.Effect("charge", Keyed())
	return func(ctx context.Context) (string, error) { return e.Do(ctx, "order-7") }
}

func withoutEffect(*Process) func(context.Context) (string, error) {
	return func(context.Context) (string, error) { return rand.Text(), nil }
}

func inStep(name string, b body) body {
	return func(p *Process) func(context.Context) (string, error) {
		fn := b(p)
		return func(ctx context.Context) (string, error) { return idem.Step(ctx, name, fn) }
	}
}

func inTxStep(name string, b body) body {
	return func(p *Process) func(context.Context) (string, error) {
		fn := b(p)
		ledger := quietOperation(p, "ledger", idem.ExactlyOnce)
		return func(ctx context.Context) (string, error) { return idem.StepOn(ctx, ledger, name, fn) }
	}
}

func inJob[In any](name string, in In, b body, opts ...idem.WrapOption) body {
	return inJobWithKey(name, "order-7", in, b, opts...)
}

func inJobWithKey[In any](name, key string, in In, b body, opts ...idem.WrapOption) body {
	return func(p *Process) func(context.Context) (string, error) {
		fn := b(p)
		jobs := quietOperation(p, "jobs", idem.AtLeastOnce, idem.WithTypeName[billWithoutFee](billName))
		p.Resume(jobs)
		enqueue, err := idem.Later(jobs, name, fixedKey[In](key), func(ctx context.Context, _ In) error { return testenv.ErrorOf(fn(ctx)) }, append(opts, idem.WithoutFingerprint())...)
		p.Must(err)
		return func(ctx context.Context) (string, error) { return "enqueued", enqueue(ctx, in) }
	}
}

func inOrder(bodies ...body) body {
	return func(p *Process) func(context.Context) (string, error) {
		var fns []func(context.Context) (string, error)
		for _, b := range bodies {
			fns = append(fns, b(p))
		}
		return func(ctx context.Context) (string, error) {
			var all strings.Builder
			for _, fn := range fns {
				id, err := fn(ctx)
				if err != nil {
					return "", err
				}
				all.WriteString(id + ";")
			}
			return all.String(), nil
		}
	}
}

func fixedKey[In any](key string) idem.KeyFunc[In] {
	return func(In) (string, error) { return key, nil }
}

// shop is a wrapped function. Its zero value charges a card under AtLeastOnce.
type shop struct {
	alias     idem.Alias
	name, key string
	guarantee idem.Guarantee
	body      body
	option    idem.OperationOption
	resumable bool
}

func (s shop) build(p *Process) Call {
	var opts []idem.OperationOption
	if s.option != nil {
		opts = append(opts, s.option)
	}
	op := quietOperation(p, cmp.Or(s.alias, "payments"), cmp.Or(s.guarantee, idem.AtLeastOnce), opts...)
	var wrapOpts []idem.WrapOption
	if s.resumable {
		wrapOpts = append(wrapOpts, idem.Resumable())
		p.Resume(op)
	}
	if s.body == nil {
		s.body = charging
	}
	fn := s.body(p)
	pay, err := idem.Wrap(op, cmp.Or(s.name, "pay"), fixedKey[int](cmp.Or(s.key, "order-7")),
		func(ctx context.Context, _ int) (string, error) { return fn(ctx) }, wrapOpts...)
	p.Must(err)
	return Func(func(ctx context.Context) (string, error) { return pay(ctx, 500) })
}

func running(bodies ...body) version { return shop{body: inOrder(bodies...)}.build }

func committing(b body) version {
	return shop{guarantee: idem.ExactlyOnce, body: inOrder(effectFor("book", "book", Transactional()), b)}.build
}

func wasKey(key string, scopes ...string) idem.Option {
	return idem.WithFormerKey(func(string, []string) (string, []string) { return key, scopes })
}

func returning[T any](result T, opts ...idem.OperationOption) version {
	return func(p *Process) Call {
		op := quietOperation(p, "payments", idem.AtLeastOnce, opts...)
		return Func(func(ctx context.Context) (T, error) {
			return idem.Execute(ctx, "order-7", func(context.Context) (T, error) { return result, nil }, idem.On(op))
		})
	}
}

// edited stands for an edit of one type's fields, by giving each T the same name.
func edited[T any](result T, opts ...idem.OperationOption) version {
	return returning(result, append(opts, idem.WithTypeName[T]("receipt"))...)
}

// resuming is a saga whose input is stored under the same name for each In.
func resuming[In any](in In) version {
	return func(p *Process) Call {
		op := quietOperation(p, "payments", idem.AtLeastOnce, idem.WithTypeName[In]("input"))
		p.Resume(op)
		fn := inStep("charge", charging)(p)
		pay, err := idem.Wrap(op, "pay", fixedKey[In]("order-7"), func(ctx context.Context, _ In) (string, error) { return fn(ctx) }, idem.Resumable(), idem.WithoutFingerprint())
		p.Must(err)
		return Func(func(ctx context.Context) (string, error) { return pay(ctx, in) })
	}
}

func requesting(request any, opts ...idem.ExecuteOption) version {
	return requestingWithKey("order-7", request, opts...)
}

func requestingWithKey(key string, request any, opts ...idem.ExecuteOption) version {
	return func(p *Process) Call {
		opts := append([]idem.ExecuteOption{idem.On(quietOperation(p, "payments", idem.AtLeastOnce)), idem.WithFingerprint(request)}, opts...)
		fn := inStep("charge", charging)(p)
		return Func(func(ctx context.Context) (string, error) { return idem.Execute(ctx, key, fn, opts...) })
	}
}

func serving(path, principal string, opts ...idemhttp.Option) version {
	return servingWith(nil, path, principal, opts...)
}

func servingWith(opOpts []idem.OperationOption, path, principal string, opts ...idemhttp.Option) version {
	return func(p *Process) Call {
		protect, err := idemhttp.New(quietOperation(p, "payments", idem.AtLeastOnce, opOpts...), append([]idemhttp.Option{
			idemhttp.WithLogger(slog.New(slog.DiscardHandler)), idemhttp.WithPrincipal(func(*http.Request) (string, error) { return principal, nil }),
		}, opts...)...)
		p.Must(err)
		fn := charging(p)
		r := httptest.NewRequest(http.MethodPost, path, strings.NewReader(`{"cents":500}`))
		r.Header.Set("Idempotency-Key", "k-1")
		return HTTP(protect(idemhttp.HandlerFunc(func(w http.ResponseWriter, r *http.Request) error {
			id, err := fn(r.Context())
			if err == nil {
				_, err = fmt.Fprint(w, id, "\xff", rand.Text(), time.Now())
			}
			return err
		})), r)
	}
}

func consuming(name string, opts ...idem.WrapOption) version {
	return func(p *Process) Call {
		fn := charging(p)
		handle, err := idemqueue.Handler(quietOperation(p, "orders", idem.AtLeastOnce), name, orderKey,
			func(ctx context.Context, _ string) error { return testenv.ErrorOf(fn(ctx)) }, opts...)
		p.Must(err)
		return Message(handle, "order-7")
	}
}

func reconciling(purpose string) version {
	return func(p *Process) Call {
		charge := p.Effect("charge")
		return execute(p, idem.AtMostOnce, func(ctx context.Context) (string, error) { return charge.Do(ctx, purpose) },
			idem.WithReconcileAfter(0), idem.WithReconcile(func(context.Context, string) (idem.Outcome, error) {
				if id := charge.Find(purpose); id != "" {
					return idem.Succeeded(id), nil
				}
				return idem.NotRun(), nil
			}))
	}
}

// presenting formats the result outside idem.
func presenting(format string, opts ...idem.ExecuteOption) version {
	return func(p *Process) Call {
		fn := charging(p)
		op := quietOperation(p, "payments", idem.AtLeastOnce)
		return Func(func(ctx context.Context) (string, error) {
			id, err := idem.Execute(ctx, "order-7", fn, append([]idem.ExecuteOption{idem.On(op)}, opts...)...)
			return fmt.Sprintf(format, id), err
		})
	}
}

type soldOutError struct{ Item string }

func (soldOutError) Error() string { return "sold out" }

// refunding is a saga that recognizes a stored failure by the name that it's registered under.
func refunding(errorName string, chargeOpts ...EffectOption) version {
	return func(p *Process) Call {
		charge := inStep("charge", effectFor("charge", "charge", chargeOpts...))(p)
		refund := inStep("refund", effectFor("refund", "refund", Undoes("charge")))(p)
		return execute(p, idem.AtLeastOnce, func(ctx context.Context) (string, error) {
			if _, err := charge(ctx); err != nil {
				return "", err
			}
			_, err := idem.Step(ctx, "reserve", func(context.Context) (string, error) { return "", soldOutError{"hat"} })
			if errors.As(err, new(soldOutError)) {
				return "", cmp.Or(testenv.ErrorOf(refund(ctx)), err)
			}
			return "", err
		}, idem.Replayable[soldOutError](errorName))
	}
}

// neverRefunding is [refunding] before anyone wrote its refund.
func neverRefunding(p *Process) Call {
	charge := inStep("charge", effectFor("charge", "charge", MayRemain()))(p)
	return execute(p, idem.AtLeastOnce, func(ctx context.Context) (string, error) {
		if _, err := charge(ctx); err != nil {
			return "", err
		}
		return idem.Step(ctx, "reserve", func(context.Context) (string, error) { return "", soldOutError{"hat"} })
	}, idem.Replayable[soldOutError]("sold out"))
}

func mailingWithoutAKey(p *Process) func(context.Context) (string, error) {
	e := p.Effect("mail", MayRepeat())
	return func(ctx context.Context) (string, error) { return e.Do(ctx, "") }
}

func encrypting(b body, secret string) version {
	return func(p *Process) Call {
		sealed, err := aead.New(encryptionKey(secret))
		p.Must(err)
		return shop{body: b, option: idem.WithTransforms(sealed), resumable: true}.build(p)
	}
}

type (
	bill           struct{ Cents, Fee int }
	invoice        bill
	billWithoutFee struct{ Cents int } // a job stores it under billName
)

const billName = "github.com/idem-go/idem/idemtest.bill"

// wrappingBill is a wrapped function whose input has fields.
func wrappingBill(b body, opts ...idem.WrapOption) version {
	return func(p *Process) Call {
		fn := b(p)
		pay, err := idem.Wrap(quietOperation(p, "payments", idem.AtLeastOnce), "pay", fixedKey[bill]("order-7"),
			func(ctx context.Context, _ bill) (string, error) { return fn(ctx) }, append(opts, idem.WithoutFingerprint())...)
		p.Must(err)
		return Func(func(ctx context.Context) (string, error) { return pay(ctx, bill{500, 1}) })
	}
}

func executing(b body, opts ...idem.ExecuteOption) version {
	return func(p *Process) Call { return Func(inCall("payments", b, opts...)(p)) }
}

func inCall(alias idem.Alias, b body, opts ...idem.ExecuteOption) body {
	return func(p *Process) func(context.Context) (string, error) {
		fn := b(p)
		opts := append([]idem.ExecuteOption{idem.On(quietOperation(p, alias, idem.AtLeastOnce))}, opts...)
		return func(ctx context.Context) (string, error) { return idem.Execute(ctx, "order-7", fn, opts...) }
	}
}

func encryptingWithBoth(b body, secret, formerSecret string) version {
	return func(p *Process) Call {
		sealed, err := aead.New(encryptionKey(secret), encryptionKey(formerSecret))
		p.Must(err)
		return shop{body: b, option: idem.WithTransforms(sealed), resumable: true}.build(p)
	}
}

func encryptionKey(letter string) aead.Key {
	return aead.Key{ID: letter, Secret: []byte(strings.Repeat(letter, aead.SecretSize))}
}

// ownCodec is one that idem can't read by default.
type ownCodec struct{ codec.Codec }

func (ownCodec) Name() string { return "own" }
