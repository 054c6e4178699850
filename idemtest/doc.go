// Package idemtest crashes your code at every point, in an ordinary test, and checks that nothing happens twice.
//
// You say how a process builds your service, and which call a client makes:
//
//	idemtest.Explore(t, func(p *idemtest.Process) idemtest.Call {
//		payments, err := idem.New("payments", p.Store(), idem.AtLeastOnce)
//		p.Must(err)
//		charge := p.Effect("charge", idemtest.Keyed())
//		return idemtest.Func(func(ctx context.Context) (string, error) {
//			return Pay(ctx, payments, charge.Do, "order-7")
//		})
//	})
//
// [Explore] makes the call once to find its points: before and after each effect and each request to the store. Then it
// tries each [Fault] at each point, lets the client retry on a new process, and checks the end. The operation logs a warning for
// many of the faults; to hide them, give it a logger that discards them with [idem.WithLogger].
//
// # What a simulated crash cannot stop
//
// A crashed process is frozen: each of its goroutines stops at its next effect or request to the store, so its deferred
// functions and its handling of errors do not run, and its transaction is rolled back. Go cannot stop a goroutine
// between such points, so a parallel goroutine can still reach what is not an [Effect]. Variables and locks outside the
// function that builds the service survive. After the checks, the frozen goroutines get errors, so that they end.
//
// If steps run in parallel, their timeline can differ from one test run to the next.
package idemtest
