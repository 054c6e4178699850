package replaytest

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemhttp"
	"github.com/idem-go/idem/transports/idemqueue"
)

// feature is a way of storing an outcome and receiving it again.
type feature[T any] struct {
	name              string
	run               func(*trial[T]) error // returns an error only if the feature can't be set up
	needsTransactions bool
}

// featuresFor returns the features that can carry the sample.
func featuresFor[T any](s Sample[T]) []feature[T] {
	features := []feature[T]{
		{name: "Execute", run: (*trial[T]).atLeastOnce},
		{name: "AtMostOnce", run: (*trial[T]).atMostOnce},
		{name: "Wrap", run: (*trial[T]).wrap},
		{name: "WrapBatch", run: (*trial[T]).wrapBatch},
		{name: "Processor", run: (*trial[T]).queueProcessor},
		{name: "HTTP", run: (*trial[T]).serveHTTP},
		{name: "nested call", run: (*trial[T]).nestedCall},
		{name: "Step", run: (*trial[T]).step},
		{name: "Resumable", run: (*trial[T]).resumable},
		{name: "Resolve", run: (*trial[T]).resolve},
		{name: "Correct", run: (*trial[T]).correct},
		{name: "reconciler", run: (*trial[T]).reconcile},
	}
	if _, hasNoResult := any(s.Value).(struct{}); hasNoResult {
		features = append(features,
			feature[T]{name: "Do", run: (*trial[T]).do},
			feature[T]{name: "Handler", run: (*trial[T]).queueHandler})
	}
	if s.Err != nil {
		features = append(features, feature[T]{name: "ExactlyOnce with PolicyCache", run: (*trial[T]).exactlyOnceStoringFailures, needsTransactions: true})
	} else { // a failure can't be a job's input
		features = append(features,
			feature[T]{name: "Later", run: (*trial[T]).job},
			feature[T]{name: "ExactlyOnce", run: (*trial[T]).exactlyOnce, needsTransactions: true},
			feature[T]{name: "StepOn", run: (*trial[T]).stepOn, needsTransactions: true})
	}
	return features
}

func (r *trial[T]) atLeastOnce() error {
	return r.callFromTwoProcesses(r.executing(idem.AtLeastOnce, r.effect))
}

func (r *trial[T]) atMostOnce() error {
	return r.callFromTwoProcesses(r.executing(idem.AtMostOnce, r.effect))
}

func (r *trial[T]) exactlyOnce() error {
	return r.callFromTwoProcesses(r.executing(idem.ExactlyOnce, r.effect))
}

func (r *trial[T]) exactlyOnceStoringFailures() error {
	return r.callFromTwoProcesses(r.executing(idem.ExactlyOnce, r.effect, storeFailures))
}

func (r *trial[T]) do() error {
	return r.callFromTwoProcesses(func() (call[T], error) {
		op, err := r.newOperation(idem.AtLeastOnce)
		return func(ctx context.Context) (none T, _ error) {
			return none, idem.Do(ctx, r.key, func(ctx context.Context) error { return testenv.ErrorOf(r.effect(ctx)) }, r.executeOptions(op)...)
		}, err
	})
}

func (r *trial[T]) handle(ctx context.Context, _ T) (T, error) { return r.effect(ctx) }

// callWrapped is like callFromTwoProcesses, for a function that each process wraps with its
// AtLeastOnce operation.
func (r *trial[T]) callWrapped(wrap func(*idem.Operation) (call[T], error)) error {
	return r.callFromTwoProcesses(func() (call[T], error) {
		op, err := r.newOperation(idem.AtLeastOnce)
		if err != nil {
			return nil, err
		}
		return wrap(op)
	})
}

func (r *trial[T]) wrap() error {
	return r.callWrapped(func(op *idem.Operation) (call[T], error) {
		pay, err := idem.Wrap(op, "pay", r.keyOf, r.handle, r.wrapOptions()...)
		return func(ctx context.Context) (T, error) { return pay(ctx, r.sample.Value) }, err
	})
}

func (r *trial[T]) wrapBatch() error {
	return r.callWrapped(func(op *idem.Operation) (call[T], error) {
		payAll, err := idem.WrapBatch(op, "pay", r.keyOf, r.handle, r.wrapOptions()...)
		return func(ctx context.Context) (T, error) {
			values, errs := payAll(ctx, []T{r.sample.Value})
			if len(errs) == 0 {
				return values[0], nil
			}
			return values[0], errs[0]
		}, err
	})
}

// Queue handlers and ExactlyOnce operations store failures only with this option.
var storeFailures = idem.WithFailurePolicy(idem.PolicyCache)

func (r *trial[T]) queueProcessor() error {
	return r.callWrapped(func(op *idem.Operation) (call[T], error) {
		process, err := idemqueue.Processor(op, "pay", r.keyOf, r.handle, r.wrapOptions(storeFailures)...)
		return func(ctx context.Context) (T, error) {
			value, decision := process(ctx, r.sample.Value)
			return value, decision.Err
		}, err
	})
}

func (r *trial[T]) queueHandler() error {
	pay := func(ctx context.Context, _ T) error { return testenv.ErrorOf(r.effect(ctx)) }
	return r.callWrapped(func(op *idem.Operation) (call[T], error) {
		handle, err := idemqueue.Handler(op, "pay", r.keyOf, pay, r.wrapOptions(storeFailures)...)
		return func(ctx context.Context) (none T, _ error) { return none, handle(ctx, r.sample.Value).Err }, err
	})
}

// serveHTTP responds with a description of the outcome, so each response's body is what its client
// saw.
func (r *trial[T]) serveHTTP() error {
	renderFailure := idemhttp.WithFailureRenderer(func(w http.ResponseWriter, _ *http.Request, err error) {
		w.WriteHeader(http.StatusPaymentRequired)
		_, _ = io.WriteString(w, r.describe(r.sample.Value, err))
	})
	pay := idemhttp.HandlerFunc(func(w http.ResponseWriter, request *http.Request) error {
		value, err := r.effect(request.Context())
		if err != nil {
			return err
		}
		return testenv.ErrorOf(io.WriteString(w, r.describe(value, nil)))
	})

	for _, receiver := range []string{"the first client", "a retrying client"} {
		op, err := r.newOperationWithCallOptions(idem.AtLeastOnce)
		if err != nil {
			return err
		}
		protect, err := idemhttp.New(op, idemhttp.WithoutPrincipal(), renderFailure)
		if err != nil {
			return err
		}
		request := httptest.NewRequestWithContext(r.t.Context(), http.MethodPost, "/pay", http.NoBody)
		request.Header.Set("Idempotency-Key", "order-7")
		response := httptest.NewRecorder()
		protect(pay).ServeHTTP(response, request)
		r.record(reception{receiver: receiver, view: response.Body.String()})
	}
	return nil
}

// saga returns a function that times out once after its first part, so that a later run receives
// that part's stored outcome. The second step has no result, like a typical refund.
func (r *trial[T]) saga(firstPart call[T]) call[T] {
	return func(ctx context.Context) (none T, _ error) {
		value, failure := firstPart(ctx)
		r.receive("a run of the saga", value, failure)
		if _, err := idem.Step(ctx, "release", r.timeOutOnce); err != nil {
			return none, err
		}
		return value, failure
	}
}

func (r *trial[T]) payInStep(ctx context.Context) (T, error) { return idem.Step(ctx, "pay", r.effect) }

func (r *trial[T]) step() error {
	return r.callFromTwoProcesses(r.executing(idem.AtLeastOnce, r.saga(r.payInStep)))
}

func (r *trial[T]) stepOn() error {
	ledger, err := r.newOperation(idem.ExactlyOnce, idem.WithKeySpace("ledger"))
	if err != nil {
		return err
	}
	pay := func(ctx context.Context) (T, error) { return idem.StepOn(ctx, ledger, "pay", r.effect) }
	return r.callFromTwoProcesses(r.executing(idem.AtLeastOnce, r.saga(pay)))
}

func (r *trial[T]) nestedCall() error {
	pay, err := r.executing(idem.AtLeastOnce, r.effect, idem.WithKeySpace("inner"))()
	if err != nil {
		return err
	}
	return r.callFromTwoProcesses(r.executing(idem.AtLeastOnce, r.saga(pay)))
}

// resumable lets a second process finish a call from its stored input.
func (r *trial[T]) resumable() error {
	payOut := func(ctx context.Context, input T) (T, error) {
		if r.sample.Err == nil {
			r.receive("the input of a run", input, nil)
		}
		if _, err := idem.Step(ctx, "reserve", func(context.Context) (struct{}, error) { return struct{}{}, nil }); err != nil {
			return input, err
		}
		return r.saga(r.payInStep)(ctx)
	}
	return r.callWrapped(func(op *idem.Operation) (call[T], error) {
		payOutOnce, err := idem.Wrap(op, "pay out", r.keyOf, payOut, r.wrapOptions(idem.Resumable())...)
		return func(ctx context.Context) (T, error) {
			r.resumeAfterBackoff(op)
			return payOutOnce(ctx, r.sample.Value)
		}, err
	})
}

// job passes the sample to a job, which fails in the first process and is retried by a second.
func (r *trial[T]) job() error {
	send := func(ctx context.Context, input T) error {
		r.receive("the job", input, nil)
		if _, err := r.timeOutOnce(ctx); err != nil {
			return err
		}
		return testenv.ErrorOf(r.effect(ctx))
	}
	for range 2 {
		op, err := r.newOperation(idem.AtLeastOnce)
		if err != nil {
			return err
		}
		enqueue, err := idem.Later(op, "send", r.keyOf, send, append(r.wrapOptions(), idem.WithoutFingerprint())...)
		if err != nil {
			return err
		}
		r.resumeAfterBackoff(op)
		if err := enqueue(r.t.Context(), r.sample.Value); err != nil {
			return err
		}
		testenv.Must(r.t, op.Drain(r.t.Context()))
	}
	return nil
}

func (r *trial[T]) resolve() error {
	return r.settle(func(op *idem.Operation) error { return op.Resolve(r.t.Context(), r.key, r.outcome()) })
}

func (r *trial[T]) correct() error {
	return r.settle(func(op *idem.Operation) error {
		testenv.Must(r.t, op.Resolve(r.t.Context(), r.key, idem.Failed(errors.New("a mistake"))))
		mistake, _, err := op.Inspect(r.t.Context(), r.key)
		testenv.Must(r.t, err)
		return op.Correct(r.t.Context(), r.key, r.outcome(), idem.IfUnchanged(mistake))
	})
}

func (r *trial[T]) reconcile() error {
	findPayment := idem.WithReconcile(func(context.Context, string) (idem.Outcome, error) { return r.outcome(), nil })
	return r.settle(func(*idem.Operation) error { return nil }, findPayment, idem.WithReconcileAfter(0))
}

// settle leaves the outcome unknown, lets an operator act, and then retries with the given options.
func (r *trial[T]) settle(act func(*idem.Operation) error, retryOptions ...idem.OperationOption) error {
	op, err := r.newOperationWithCallOptions(idem.AtMostOnce)
	if err != nil {
		return err
	}
	loseReply := func(ctx context.Context) (none T, _ error) {
		_, _ = r.effect(ctx)
		return none, errTimeout
	}
	if _, err := idem.Execute(r.t.Context(), r.key, loseReply, idem.On(op)); !errors.Is(err, errTimeout) {
		return err
	}
	if err := act(op); err != nil {
		return err
	}
	return r.callFromTwoProcesses(r.executing(idem.AtMostOnce, r.effect, retryOptions...))
}

// outcome returns the sample as an operator would enter it.
func (r *trial[T]) outcome() idem.Outcome {
	if r.sample.Err != nil {
		return idem.Failed(r.sample.Err)
	}
	return idem.Succeeded(r.sample.Value)
}
