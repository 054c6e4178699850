package recipes_test

// idemtest's own tests cover the rows of deploy-a-change.md, except for these, which need other
// libraries.

import (
	"context"
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"testing"
	stduuid "uuid"

	"github.com/google/uuid"
	"github.com/shopspring/decimal"
	"google.golang.org/grpc"
	testpb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/idemtest"
	"github.com/idem-go/idem/transports/idemgrpc"
)

func simulatedRPC(method string, opts ...idemgrpc.Option) func(*idemtest.Process) idemtest.Call {
	return func(p *idemtest.Process) idemtest.Call {
		discard := slog.New(slog.DiscardHandler)
		orders := must(idem.New("orders", p.Store(), idem.AtLeastOnce, idem.WithLogger(discard)))
		protect := must(idemgrpc.UnaryServerInterceptor(map[string]*idem.Operation{method: orders},
			append([]idemgrpc.Option{idemgrpc.WithoutPrincipal(), idemgrpc.WithLogger(discard)}, opts...)...))
		charge := p.Effect("charge", idemtest.Keyed())

		return idemtest.Func(func(ctx context.Context) (any, error) {
			ctx = metadata.NewIncomingContext(ctx, metadata.Pairs(idemgrpc.KeyEntry, "order-7"))
			return protect(ctx, new(testpb.SimpleRequest), &grpc.UnaryServerInfo{FullMethod: method}, func(ctx context.Context, _ any) (any, error) {
				id, err := charge.Do(ctx, stepKey(ctx))
				return &testpb.SimpleResponse{ServerId: id}, err
			})
		})
	}
}

func simulatedPrice[T any](amount T) func(*idemtest.Process) idemtest.Call {
	type price struct{ Amount T }
	return func(p *idemtest.Process) idemtest.Call {
		orders := must(idem.New("orders", p.Store(), idem.AtLeastOnce, idem.WithTypeName[price]("price")))
		return idemtest.Func(func(ctx context.Context) (price, error) {
			return idem.Execute(ctx, "order-7", func(context.Context) (price, error) { return price{amount}, nil }, idem.On(orders))
		})
	}
}

func TestEarlierVersionsJudgeChangesToOtherLibrariesTypes(t *testing.T) {
	t.Parallel()
	const oldMethod, newMethod = testpb.TestService_UnaryCall_FullMethodName, testpb.TestService_CacheableUnaryCall_FullMethodName
	versions := map[string]func(*idemtest.Process) idemtest.Call{
		"old method":  simulatedRPC(oldMethod),
		"new method":  simulatedRPC(newMethod),
		"old scope":   simulatedRPC(newMethod, idemgrpc.WithScope(oldMethod, newMethod)),
		"string":      simulatedPrice("9.5"),
		"decimal":     simulatedPrice(decimal.RequireFromString("9.5")),
		"UUID":        simulatedPrice(uuid.NameSpaceURL),
		"UUID string": simulatedPrice(uuid.NameSpaceURL.String()),
		"text UUID":   simulatedPrice(stduuid.UUID(uuid.NameSpaceURL)),
	}

	// A harmful change fails its test, so each version runs in a child process.
	if name := os.Getenv("IDEM_TEST_VERSION"); name != "" {
		idemtest.Explore(t, versions[name], idemtest.WithEarlierVersions(os.Getenv("IDEM_TEST_VERSIONS")))
		return
	}
	expectOutput := func(dir, name, want string) {
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), "CI=", "IDEMTEST_SAVE=1", "GORACE=atexit_sleep_ms=0", "IDEM_TEST_VERSION="+name, "IDEM_TEST_VERSIONS="+dir)
		output, err := cmd.CombinedOutput()
		if !strings.Contains(string(output), want) {
			t.Errorf("%s: got %v and this output, want %q:\n%s", name, err, want, output)
		}
	}

	for _, c := range []struct{ from, to, want string }{
		{"old method", "new method", "after a deployment, charge happened 2 times"},
		{"old method", "old scope", "PASS"},
		{"string", "decimal", "PASS"},
		{"decimal", "string", "after a deployment, the retry receives"},
		{"UUID string", "UUID", "PASS"},
		{"UUID", "UUID string", "after a deployment, the retry receives"},
		{"UUID", "text UUID", "after a deployment"},
	} {
		dir := t.TempDir()
		expectOutput(dir, c.from, "PASS")
		expectOutput(dir, c.to, c.want)
	}
}
