package dynamodburl

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/idemconfig"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/dynamo"
	"github.com/idem-go/idem/stores"
)

func setEnv(t *testing.T, variables ...string) {
	t.Helper()
	for _, variable := range variables {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, value)
	}
}

func useEmulator(t *testing.T) *dynamo.Proxy {
	t.Helper()
	proxy := dynamo.NewProxy(t)
	setEnv(t, proxy.Env()...)
	return proxy
}

func parseAddress(address string) (location, error) {
	u, err := stores.Parse(address)
	if err != nil {
		return location{}, err
	}
	return parse(u)
}

func TestURLNamesTheTableAndRegion(t *testing.T) {
	t.Parallel()
	for address, want := range map[string]location{
		"dynamodb://idem":                       {"idem", ""},
		`"DynamoDB://Shop_Idem.v-2/"`:           {"Shop_Idem.v-2", ""},
		"dynamodb://idem?region=eu-west-1":      {"idem", "eu-west-1"},
		"dynamodb://idem/?region=us-gov-west-1": {"idem", "us-gov-west-1"},
	} {
		if got, err := parseAddress(address); err != nil || got != want {
			t.Errorf("%s: got %+v, %v, want %+v", address, got, err, want)
		}
	}
}

func TestBadURLIsExplainedWithoutItsSecrets(t *testing.T) {
	t.Parallel()
	for address, want := range map[string]string{
		"dynamodb://":                                 urlFormat,
		"dynamodb:idem":                               urlFormat,
		"dynamodb://idem#hunter2":                     "no #NAME",
		"dynamodb://AKIA:hunter2@idem":                "AWS_SECRET_ACCESS_KEY",
		"dynamodb://AKIA:a/hunter2+@idem":             "AWS_SECRET_ACCESS_KEY",
		"dynamodb://AKIA:hunter2":                     urlFormat,
		"dynamodb://localhost:8000":                   "AWS_ENDPOINT_URL_DYNAMODB",
		"dynamodb://us-east-1/idem":                   "not a host or path",
		"dynamodb://dynamodb.us-east-1.amazonaws.com": "not a host or path",
		"dynamodb://arn:aws:dynamodb:r:1:table/idem":  urlFormat,
		"dynamodb://idem?key=hunter2":                 "only one parameter",
		"dynamodb://idem?region=a&hunter2":            "only one parameter",
		"dynamodb://idem?region=a&region=b":           "only one parameter",
		"dynamodb://idem?region=%hunter2":             "only one parameter",
		"dynamodb://idem?region=":                     "invalid region",
		"dynamodb://idem?region=US+hunter2":           "invalid region",
	} {
		if _, err := parseAddress(address); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want %q and no secret", address, err, want)
		}
	}
}

//nolint:paralleltest // sets the environment
func TestOpenNeverCreatesTheTable(t *testing.T) {
	proxy := useEmulator(t)
	for _, existing := range []bool{false, true} {
		_, err := stores.Open(t.Context(), "dynamodb://"+testenv.UniqueName()+"?region=eu-west-1", stores.Options{Existing: existing})
		if !errors.Is(err, driver.ErrUnfit) || !strings.Contains(err.Error(), "#create-the-table") || !strings.Contains(err.Error(), "eu-west-1") {
			t.Errorf("got %v, want ErrUnfit with the URL's region and a link to the table definition", err)
		}
	}
	for _, request := range proxy.TakeRequests() {
		if request.Operation != "GetItem" {
			t.Errorf("Open sent %s, want only GetItem", request.Operation)
		}
	}
}

//nolint:paralleltest // sets the environment
func TestBadAWSSettingsAreExplainedWithoutSecrets(t *testing.T) {
	profiles := filepath.Join(t.TempDir(), "config")
	testenv.Must(t, os.WriteFile(profiles, []byte("[default]\ncredential_process = echo SecretAccessKey=hunter2\n"), 0o600))

	for want, variables := range map[string][]string{
		"set AWS_REGION":                {"AWS_REGION=", "AWS_DEFAULT_REGION="},
		"load AWS configuration":        {"AWS_PROFILE=typo"},
		"no AWS credentials":            {"AWS_ACCESS_KEY_ID="},
		"credential_process":            {"AWS_ACCESS_KEY_ID=", "AWS_CONFIG_FILE=" + profiles},
		"cannot read the store's table": {"AWS_MAX_ATTEMPTS=1"},
	} {
		t.Run(want, func(t *testing.T) {
			useEmulator(t).Inject(dynamo.Sometimes(1, dynamo.LoseReply))
			setEnv(t, "AWS_SECRET_ACCESS_KEY=hunter2", "AWS_ACCESS_KEY=", "AWS_WEB_IDENTITY_TOKEN_FILE=",
				"AWS_CONTAINER_CREDENTIALS_RELATIVE_URI=", "AWS_CONTAINER_CREDENTIALS_FULL_URI=")
			setEnv(t, variables...)

			_, err := stores.Open(t.Context(), "dynamodb://idem", stores.Options{})
			if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
				t.Errorf("got %v, want %q and no secret", err, want)
			}
		})
	}
}

//nolint:paralleltest // sets the environment
func TestConfiguredProcessesShareOutcomes(t *testing.T) {
	config := idemconfig.Config{
		Store:      "dynamodb://" + useEmulator(t).CreateTable(t),
		Default:    "payments",
		Operations: map[string]idemconfig.Operation{"payments": {Guarantee: "at-most-once"}},
	}

	for _, process := range []string{"first", "second"} {
		registry, err := idemconfig.Open(t.Context(), config)
		testenv.Must(t, err)
		got, err := idem.Execute(registry.Context(t.Context()), "pay-42", func(context.Context) (string, error) { return process, nil })
		if err != nil || got != "first" {
			t.Errorf("the %s process got %q, %v, want the first result", process, got, err)
		}
		testenv.Must(t, registry.Close(t.Context()))
	}
}
