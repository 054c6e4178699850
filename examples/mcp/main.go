// Command mcp shows what happens when an AI agent retries a payment after the server crashes partway
// through. The program acts as both the agent and the server, and tries each guarantee:
//
//	go run .
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/idem-go/idem"
)

var guarantees = map[string]idem.Guarantee{
	"at-least-once": idem.AtLeastOnce,
	"at-most-once":  idem.AtMostOnce,
	"exactly-once":  idem.ExactlyOnce,
}

func main() {
	database := flag.String("serve", "", "run as the payment server, with this `file` as its database")
	guarantee := flag.String("guarantee", "", "the server's guarantee")
	crash := flag.Bool("crash", false, "kill the server after its first payment")
	flag.Parse()
	run := agent
	if *database != "" {
		run = func(ctx context.Context) error { return serve(ctx, *database, guarantees[*guarantee], *crash) }
	}
	if err := run(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, "mcp:", err)
		os.Exit(1)
	}
}

// agent pays an invoice under each guarantee. The first server crashes, and a second one receives the same
// request.
func agent(ctx context.Context) (err error) {
	dir, err := os.MkdirTemp("", "mcp")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	for _, guarantee := range []string{"at-least-once", "at-most-once", "exactly-once"} {
		fmt.Println(guarantee)
		database := filepath.Join(dir, guarantee+".db")
		if err := call(ctx, []string{payTool}, "-serve", database, "-guarantee", guarantee, "-crash"); err != nil {
			return err
		}
		if err := call(ctx, []string{payTool, "payment_status"}, "-serve", database, "-guarantee", guarantee); err != nil {
			return err
		}
	}
	return nil
}

// call starts a server with the given flags, calls its tools, and prints the results. All payments use the
// same key.
func call(ctx context.Context, tools []string, flags ...string) error {
	cmd := exec.CommandContext(ctx, os.Args[0], flags...) //nolint:gosec // the program starts itself
	cmd.Stderr = os.Stderr
	session, err := mcp.NewClient(&mcp.Implementation{Name: "agent"}, nil).Connect(ctx, &mcp.CommandTransport{Command: cmd}, nil)
	if err != nil {
		return err
	}
	defer session.Close()
	for _, tool := range tools {
		arguments := map[string]string{"invoice": "A-7"}
		if tool == payTool {
			arguments["idempotency_key"] = "5e0c"
		}
		res, err := session.CallTool(ctx, &mcp.CallToolParams{Name: tool, Arguments: arguments})
		if err != nil {
			fmt.Printf("  %s: no response, because the server crashed\n", tool)
			continue
		}
		var text strings.Builder
		for _, c := range res.Content {
			if t, ok := c.(*mcp.TextContent); ok {
				text.WriteString(t.Text)
			}
		}
		fmt.Printf("  %s: %s\n", tool, &text)
	}
	return nil
}
