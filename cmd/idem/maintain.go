package main

import (
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"
	"github.com/schollz/progressbar/v3"
	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/idem-go/idem/cmd/idem/internal/stores"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/driverkit/level"
)

const dynamoDBTableGuide = "https://github.com/idem-go/idem/blob/main/docs/reference/stores.md#create-the-table"

func migrateCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "migrate",
		Short: "Create or upgrade a store's tables",
		Long: `migrate creates a store's tables or upgrades them for this version, and does nothing if they're up to date. You can
run it while the store is in use. With --print, it doesn't connect to the store.

On MongoDB, it creates the collection and its indexes, and shards a new collection if it's behind a router.

On DynamoDB, it only checks the table. Create the table yourself, as shown in
` + dynamoDBTableGuide,
		Example: "  idem migrate --store postgres://app@db/idem --print > idem.sql",
		Args:    requireNoArgs,
	}
	printOnly := cmd.Flags().Bool("print", false, "print the SQL for every schema version, including those already applied, without running it")
	address := addStoreFlag(cmd)
	cmd.RunE = wrapInActionError(func(cmd *cobra.Command, _ []string) error {
		url, err := address()
		if err != nil {
			return err
		}
		switch {
		case stores.IsMongoDB(url):
			return migrateMongoDB(cmd, url, *printOnly)
		case stores.IsDynamoDB(url):
			return checkDynamoDBTable(cmd, url, *printOnly)
		}
		steps, err := stores.Steps(url)
		if err != nil {
			return err
		}
		out := cmd.OutOrStdout()
		if len(steps) == 0 {
			_, err = fmt.Fprintln(out, "Redis has no tables, so there's nothing to migrate.")
			return err
		}
		if *printOnly {
			for _, step := range steps {
				for _, statement := range step.Up {
					_, _ = fmt.Fprintf(out, "%s;\n\n", statement)
				}
			}
			return nil
		}
		store, err := stores.Open(cmd.Context(), url, stores.Options{})
		if err != nil {
			return err
		}
		_ = store.Close()
		_, err = fmt.Fprintf(out, "The tables are up to date (version %d).\n", steps[len(steps)-1].Version)
		return err
	})
	return cmd
}

func migrateMongoDB(cmd *cobra.Command, url string, printOnly bool) error {
	if printOnly {
		return errors.New("MongoDB has no SQL to print; remove --print to create the collection and its indexes")
	}
	store, err := stores.Open(cmd.Context(), url, stores.Options{})
	if err != nil {
		return err
	}
	_ = store.Close()
	_, err = fmt.Fprintln(cmd.OutOrStdout(), "The collection and its indexes are up to date.")
	return err
}

func checkDynamoDBTable(cmd *cobra.Command, url string, printOnly bool) error {
	if printOnly {
		return errors.New("DynamoDB has no SQL to print; create the table with Terraform or the AWS CLI, as shown in " + dynamoDBTableGuide)
	}
	store, err := stores.Open(cmd.Context(), url, stores.Options{})
	if err != nil {
		return err
	}
	defer func() { _ = store.Close() }()

	verifier := level.Of(store.Driver).Verifier
	res, err := verifier.Verify(cmd.Context(), driver.VerifyParams{Guarantees: driver.GuaranteeSet(driver.AtLeastOnce)})
	if err != nil {
		return err
	}
	for _, warning := range res.Warnings {
		_, _ = fmt.Fprintln(cmd.ErrOrStderr(), warning)
	}
	_, err = fmt.Fprintln(cmd.OutOrStdout(), "The table's keys and indexes are up to date.")
	return err
}

func purgeCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "purge",
		Short: "Delete expired records",
		Long: `purge deletes expired records and erases the expired results of records with a tombstone. On DynamoDB, only
purge erases those results and expires the steps of abandoned calls, so run it daily. On other stores, your programs
do some of this as they make calls, so you need purge only if calls are rare or the table keeps growing. You can
interrupt it at any time.`,
		Example: "  idem purge --store postgres://app@db/idem",
		Args:    requireNoArgs,
	}
	scan := cmd.Flags().Bool("scan", false, "also scan all records to erase expired results that earlier versions of idem stored")
	setRunWithStore(cmd, nil, func(cmd *cobra.Command, _ []string, s *admin.Store) error {
		progress := func(int) {}
		if file, ok := cmd.ErrOrStderr().(*os.File); ok && term.IsTerminal(int(file.Fd())) {
			bar := progressbar.NewOptions(-1, // the total isn't known in advance
				progressbar.OptionSetWriter(file), progressbar.OptionSetDescription("deleting"), progressbar.OptionShowCount(),
				progressbar.OptionShowIts(), progressbar.OptionClearOnFinish(), progressbar.OptionThrottle(100*time.Millisecond))
			defer func() { _ = bar.Finish() }()
			progress = func(deleted int) { _ = bar.Add(deleted) }
		}
		return purge(cmd, s, *scan, progress)
	})
	return cmd
}

// purge deletes expired records, erases expired results from tombstones, and prints how many of
// each there were.
func purge(cmd *cobra.Command, s *admin.Store, scan bool, progress func(int)) error {
	count := func(n int, noun string) string {
		return humanize.Comma(int64(n)) + " " + english.PluralWord(n, noun, "")
	}
	res, err := s.Purge(cmd.Context(), progress)
	if err != nil {
		return fmt.Errorf("failed after deleting %s: %w", count(res.Purged, "record"), err)
	}

	report := "Deleted " + count(res.Purged, "expired record") + ".\n"
	if res.Erased > 0 {
		report += "Erased " + count(res.Erased, "expired result") + ". Tombstones were kept.\n"
	}
	if scan {
		tombstones, err := s.EraseTombstones(cmd.Context(), progress)
		if err != nil {
			return err
		}
		report += "Scanned " + count(tombstones, "tombstone") + " and erased any remaining results.\n"
	}
	_, err = fmt.Fprint(cmd.OutOrStdout(), report)
	return err
}
