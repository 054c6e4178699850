package mysql

import (
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/idem-go/idem/stores/internal/tlsurl"
)

func TestTLSIsRequiredByDefaultOnlyForAnotherMachineWithoutItsOwnConfiguration(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		config *mysql.Config
		want   bool
	}{
		"another machine":            {&mysql.Config{Net: "tcp", Addr: "db.example.com:3306"}, true},
		"this machine":               {&mysql.Config{Net: "tcp", Addr: "127.0.0.1:3306"}, false},
		"a socket's relative path":   {&mysql.Config{Net: "unix", Addr: "mysqld.sock"}, false},
		"a registered configuration": {&mysql.Config{Net: "tcp", Addr: "db.example.com:3306", TLSConfig: "mine"}, false},
	} {
		if got := isRemoteWithoutTLSConfig(c.config); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}

func TestConnectionFallsBackToPlainTextOnlyIfItsURLAllowsThat(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		security tlsurl.Settings
		want     bool
	}{
		"nothing":   {tlsurl.Settings{}, true},
		"preferred": {tlsurl.Settings{Use: tlsurl.Preferred, Check: tlsurl.IfNamedCA}, true},
		"required":  {tlsurl.Settings{Use: tlsurl.Required}, false},
	} {
		config := mysql.NewConfig()
		config.Net, config.Addr = "tcp", "127.0.0.1:3306"
		if _, err := newHostConnector(config, c.security); err != nil || (config.TLSConfig == "preferred") != c.want {
			t.Errorf("%s: got tls=%s and %v", name, config.TLSConfig, err)
		}
	}
}
