package idemconfig_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/idem-go/idem/idemconfig"
	"github.com/idem-go/idem/internal/testenv"
)

func TestUnknownSettingIsNamedWithoutAPassword(t *testing.T) {
	t.Parallel()
	for setting, want := range map[string]string{
		"retension": `"retension"`, "rerun_window": `"rerun_window"`, "rerun-window": `"rerun-window"`, "envPrefix": `"envPrefix"`,
		"store:postgres://me:hunter2@db/shop": `"store"`, "store password=hunter2": `"store"`,
	} {
		err := json.Unmarshal([]byte(`{"operations": {"payments": {"`+setting+`": "30d"}}}`), new(idemconfig.Config))
		if err == nil || !strings.Contains(err.Error(), `"payments" has the unknown setting `+want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want an error that names only %s", setting, err, want)
		}
	}
}

func TestEverySettingThatIsEncodedCanBeDecoded(t *testing.T) {
	t.Parallel()
	want := idemconfig.Operation{Retention: "7d", AcceptFailover: true}
	file, err := json.Marshal(idemconfig.Config{Operations: idemconfig.Operations{"payments": want}})
	testenv.Must(t, err)

	var config idemconfig.Config
	testenv.Must(t, json.Unmarshal(file, &config))
	if got := config.Operations["payments"]; got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestProgramCanEmbedTheConfigurationBesideItsOwnFields(t *testing.T) {
	t.Parallel()
	var config struct {
		idemconfig.Config

		Port  int `json:"port"`
		Queue struct {
			idemconfig.Operation

			Workers int `json:"workers"`
		} `json:"queue"`
	}
	testenv.Must(t, json.Unmarshal([]byte(`{"port": 80, "queue": {"workers": 4, "wait": "1s"}, "operations": {"payments": {"Wait": "2s"}}}`), &config))
	if config.Port != 80 || config.Queue.Workers != 4 || config.Queue.Wait != "1s" || config.Operations["payments"].Wait != "2s" {
		t.Errorf("got %+v, want every field", config)
	}
}
