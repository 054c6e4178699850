package main

import (
	"testing"

	"github.com/spf13/pflag"

	"github.com/idem-go/idem/cmd/idem/internal/gateway"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/testenv"
)

func TestFlagsThatContradictEachOtherAreRefusedWithAdvice(t *testing.T) {
	t.Parallel()
	inSession(t, func(s *session) {
		s.run("list --since 1h --until 2h").wants(exitFailed, "--since must be earlier than --until")
		s.run("list --since 2h --until 1h").wants(exitDone)
		s.run("list --since 2h").wants(exitDone)
		s.run("list --since soon").wants(exitUsage, "--since")

		s.run("list --step pay").wants(exitFailed, "--step requires --purpose")
		s.run("list --outside-steps").wants(exitFailed, "--outside-steps requires --purpose")
		s.run("list --outside-steps --purpose payout --step pay").wants(exitFailed, "can't be combined with --step")

		s.change("retry k --dead-letters").wants(exitUsage, "--dead-letters requires --operation and --function")
		s.change("retry k --error outage").wants(exitUsage, "--error requires --function")
		s.change("retry --operation events --function publish --error outage").wants(exitNotChanged, "--error requires --dead-letters")
		s.change(retryDeadLetters+" --error=").wants(exitUsage, "must not be blank")
		s.change("retry --operation events --function publish").wants(exitNotChanged, "jobs are waiting", "or add --dead-letters")
		s.change("retry k").wants(exitNotFound)

		s.change("resolve k --succeeded {").wants(exitFailed, "--succeeded:")
		s.change("resolve k --step pay --succeeded {").wants(exitFailed, "--succeeded:")

		s.run("serve --strict").wants(exitUsage, "strict setting no longer exists")
		s.run("serve --strikt").wants(exitUsage, "unknown flag")
		s.run("serve --no-cors=maybe").wants(exitUsage, "invalid argument")
	})
}

func TestServeFlagsChooseWhereKeysAreFound(t *testing.T) {
	t.Parallel()
	var c gateway.Config
	flags := pflag.NewFlagSet("serve", pflag.ContinueOnError)
	addServeFlags(flags, &c)
	testenv.Must(t, flags.Parse([]string{"--key-header", "ignored", "--webhook", "json:id"}))
	if c.Policy.KeyHeader != "ignored" || c.Policy.Webhook != "json:id" {
		t.Errorf("got %+v, want both settings", c.Policy)
	}
}

func TestListSearchesBeyondItsScanOnlyForAFirstTableThatMayShowWhatItFinds(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		params                 admin.ListParams
		asJSON, setsScan, want bool
	}{
		"any status":     {want: true},
		"failed":         {params: admin.ListParams{Status: admin.Failed}, want: true},
		"another status": {params: admin.ListParams{Status: admin.Running}},
		"JSON":           {asJSON: true},
		"a later page":   {params: admin.ListParams{After: "next"}},
		"a chosen scan":  {setsScan: true},
	} {
		cmd := listCommand()
		if c.setsScan {
			testenv.Must(t, cmd.Flags().Set("scan", "5"))
		}
		if liftLimits(cmd, &c.params, c.asJSON); c.params.SearchesRest != c.want {
			t.Errorf("%s: got %t, want %t", name, c.params.SearchesRest, c.want)
		}
	}
}

func TestWaitFlagOfZeroTurnsOffAFormsWait(t *testing.T) {
	t.Parallel()
	var c gateway.Config
	flags := pflag.NewFlagSet("serve", pflag.ContinueOnError)
	addServeFlags(flags, &c)
	testenv.Must(t, flags.Parse([]string{"--wait", "0"}))

	file, err := gateway.Parse([]byte("policy: {wait: 0}"))
	testenv.Must(t, err)
	if c.Policy.Wait != file.Policy.Wait {
		t.Errorf("got %+v, want %+v as in a file", c.Policy.Wait, file.Policy.Wait)
	}
}
