package main

import (
	"fmt"
	"io"
	"log/slog"
	"os"

	"github.com/spf13/cobra"

	"github.com/idem-go/idem/cmd/idem/internal/stores"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
)

// storeEnvVar names the environment variable for the store's URL. It's safer than --store for a URL
// with a password, because any user on the machine can read a process's command line.
const storeEnvVar = "IDEM_STORE"

// addStoreFlag adds --store. The returned function yields its value, falling back to the
// environment.
func addStoreFlag(cmd *cobra.Command) func() (string, error) {
	flag := cmd.Flags().String("store", "", fmt.Sprintf("the store's URL: %s (default $%s)", stores.Forms, storeEnvVar))
	return func() (string, error) {
		if *flag != "" {
			return *flag, nil
		}
		if address := os.Getenv(storeEnvVar); address != "" {
			return address, nil
		}
		return "", fmt.Errorf("no store specified; set %s or --store to %s", storeEnvVar, stores.Forms)
	}
}

// setRunWithStore makes cmd open the store that --store selects and pass it to f. Changes to
// records are logged to standard error and, if auditLog names a file, to that file too.
func setRunWithStore(cmd *cobra.Command, auditLog *string, f func(cmd *cobra.Command, args []string, s *admin.Store) error) {
	setRunWithDriver(cmd, auditLog, func(cmd *cobra.Command, args []string, d driver.Driver, log *slog.Logger) error {
		return f(cmd, args, admin.New(d, admin.LogTo(log)))
	})
}

// setRunWithDriver makes cmd open the audit log and the store, and pass the bare driver to f. Most
// commands use setRunWithStore instead.
func setRunWithDriver(cmd *cobra.Command, auditLog *string, f func(cmd *cobra.Command, args []string, d driver.Driver, log *slog.Logger) error) {
	address := addStoreFlag(cmd)
	cmd.RunE = wrapInActionError(func(cmd *cobra.Command, args []string) error {
		url, err := address()
		if err != nil {
			return err
		}
		log := cmd.ErrOrStderr()
		if auditLog != nil && *auditLog != "" {
			file, err := os.OpenFile(*auditLog, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
			if err != nil {
				return fmt.Errorf("nothing was changed because the audit log cannot be opened: %w", err)
			}
			defer func() { _ = file.Close() }() // writes are unbuffered, so Close can't lose any
			log = io.MultiWriter(log, file)
		}
		store, err := stores.Open(cmd.Context(), url, stores.Options{Existing: true})
		if err != nil {
			return err
		}
		defer func() { _ = store.Close() }()
		return f(cmd, args, store.Driver, slog.New(slog.NewTextHandler(log, nil)))
	})
}
