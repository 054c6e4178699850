package tests_test

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/idemconfig"
	"github.com/idem-go/idem/internal/testenv"
	teststores "github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/stores"
)

func openAndClose(t *testing.T, config idemconfig.Config, opts ...idemconfig.Option) error {
	t.Helper()
	registry, err := idemconfig.Open(t.Context(), config, opts...)
	if err != nil {
		return err
	}
	return registry.Close(t.Context())
}

func TestOperationAcceptsARiskOnlyForItsOwnStore(t *testing.T) {
	t.Parallel()
	cache, other := "redis://127.0.0.1:"+startRedis(t, "port PORT"), "redis://127.0.0.1:"+startRedis(t, "port PORT")
	config := idemconfig.Config{Operations: idemconfig.Operations{"emails": {Store: cache, Guarantee: "at-most-once", AcceptLostWrites: true}}}
	testenv.Must(t, openAndClose(t, config))

	config.Operations["payouts"] = idemconfig.Operation{Store: other, Guarantee: "at-most-once"}
	testenv.WantMessage(t, openAndClose(t, config), "no append-only file")
	config.Operations["payouts"] = idemconfig.Operation{Store: cache, Guarantee: "at-most-once"}
	testenv.WantMessage(t, openAndClose(t, config), "must have the same acceptLostWrites")
}

func TestEnvironmentCanAcceptARisk(t *testing.T) {
	t.Setenv("IDEM_EMAILS_STORE", "redis://127.0.0.1:"+startRedis(t, "port PORT"))
	t.Setenv("IDEM_EMAILS_GUARANTEE", "at-least-once")
	t.Setenv("IDEM_EMAILS_RERUN_WINDOW", "1h")
	testenv.WantMessage(t, openAndClose(t, idemconfig.FromEnv("emails")), "WithRerunWindow")

	t.Setenv("IDEM_EMAILS_ACCEPT_LOST_WRITES", "true")
	testenv.Must(t, openAndClose(t, idemconfig.FromEnv("emails")))
}

func TestConfigurationCannotAcceptARiskForTheProgramsOwnStore(t *testing.T) {
	t.Parallel()
	config := idemconfig.Config{Operations: idemconfig.Operations{"emails": {Store: "own", Guarantee: "at-most-once", AcceptFailover: true}}}
	testenv.WantMessage(t, openAndClose(t, config, idemconfig.WithStore("own", teststores.Memory(t))), "pass WithAcceptedRisk")
}

func TestJobsNeedARedisThatKeepsOldRecords(t *testing.T) {
	t.Parallel()
	const appendOnly, evicting = "\nappendonly yes", "\nmaxmemory 100mb\nmaxmemory-policy volatile-lru"
	for settings, remedy := range map[string]string{"": "appendonly yes", appendOnly + evicting: "noeviction", appendOnly: ""} {
		address := "redis://127.0.0.1:" + startRedis(t, "port PORT"+settings)
		for _, accepted := range []bool{false, true} {
			op, err := idem.New("emails", open(t, address, stores.Options{AcceptLostWrites: accepted}).Driver, idem.AtLeastOnce)
			testenv.Must(t, errors.Join(err, op.Verify(t.Context())))

			_, err = idem.Later(op, "send", idem.KeyOf(func(to string) string { return to }), func(context.Context, string) error { return nil })
			if remedy == "" || accepted {
				testenv.Must(t, err)
				continue
			}
			testenv.WantMessage(t, err, remedy)
			testenv.WantMessage(t, err, "WithAcceptedRisk(RiskLostWrites)")
		}
	}
}

func TestCreatingASQLiteStoreAtARelativePathWarnsOnce(t *testing.T) {
	t.Chdir(t.TempDir())
	var log testenv.Log
	original := slog.Default()
	slog.SetDefault(log.Logger())
	t.Cleanup(func() { slog.SetDefault(original) })

	for _, address := range []string{"sqlite:idem.db", "sqlite:idem.db", "sqlite::memory:", "sqlite:" + t.TempDir() + "/idem.db"} {
		open(t, address, stores.Options{})
	}
	log.WantLines(t, 1, "creating an empty SQLite store")
}
