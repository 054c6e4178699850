package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/spf13/cobra"

	"github.com/idem-go/idem/console"
	"github.com/idem-go/idem/driver"
)

func consoleCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "console",
		Short: "Browse a store's records in a web console",
		Long: `console serves a page that shows which keys are unknown, stuck, or running, and prints its address. The page is
reachable only from this machine, and only by someone who knows the address.

With --actions, you can also record what happened to a key, rerun idem.Later jobs, and delete records.`,
		Example: "  idem console --store postgres://app@db/idem --actions --results",
		Args:    requireNoArgs,
	}
	flags := cmd.Flags()
	port := flags.Uint16("port", 0, "the port to use on 127.0.0.1 (default: any free port)")
	results := flags.Bool("results", false, "show stored results, failures, and inputs, which can contain personal data")
	actions := flags.Bool("actions", false, "allow changing records from the console")
	who := flags.String("who", userName(), "your name, for the audit log")
	audit := flags.String("audit-log", "", "also append the audit log to this file")
	setRunWithDriver(cmd, audit, func(cmd *cobra.Command, _ []string, d driver.Driver, log *slog.Logger) error {
		opts := []console.Option{console.WithLogger(log)}
		if *results {
			opts = append(opts, console.WithResults())
		}
		if *actions {
			opts = append(opts, console.WithActions(func(*http.Request) (string, error) { return *who, nil }))
		}
		pages, err := console.New(d, opts...)
		if err != nil {
			return err
		}
		return serveConsole(cmd, pages, *port, log)
	})
	return cmd
}

// serveConsole serves the console until the command is interrupted. It listens under a random path,
// because the port is reachable by the machine's other users and by any website that's open in the
// browser.
func serveConsole(cmd *cobra.Command, pages http.Handler, port uint16, log *slog.Logger) error {
	ctx := cmd.Context()
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", fmt.Sprintf("127.0.0.1:%d", port))
	if err != nil {
		return err
	}
	path := "/" + rand.Text() + "/"
	mux := http.NewServeMux()
	mux.Handle(path, pages)
	server := &http.Server{Handler: mux, ReadHeaderTimeout: 10 * time.Second, ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelWarn)}
	ended := context.AfterFunc(ctx, func() { _ = server.Close() })
	defer ended()
	_, _ = fmt.Fprintf(cmd.OutOrStdout(), "Open http://%s%s in your browser. Press Ctrl-C to stop the console.\n", listener.Addr(), path)
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}
