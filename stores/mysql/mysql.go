// Package mysql registers the URLs mysql://USER:PASSWORD@HOST:PORT/DATABASE and mariadb://… with package stores. They
// take the parameters of go-sql-driver/mysql, and ssl-mode and socket of MySQL's own clients.
package mysql

import (
	"context"
	"database/sql"
	"errors"
	"net/url"
	"strings"

	"github.com/go-sql-driver/mysql"

	"github.com/idem-go/idem/stores"
	"github.com/idem-go/idem/stores/internal/sqlpool"
)

//nolint:gochecknoinits // a program imports the package for this
func init() {
	stores.Register("mysql", open)
	stores.Register("mariadb", open)
}

func open(ctx context.Context, u stores.URL, o stores.Options) (stores.Store, error) {
	config, err := configOf(u.Address)
	if err != nil {
		return stores.Store{}, err
	}
	connector, err := mysql.NewConnector(config)
	if err != nil {
		return stores.Store{}, err
	}

	source := sqlpool.Source{Table: u.Name, NewPool: func() (*sql.DB, error) { return sql.OpenDB(connector), nil }}
	if err := source.Greet(ctx, min(sqlpool.GreetWait, o.Timeout)+config.Timeout); err != nil {
		return stores.Store{}, err
	}
	return source.Open(ctx, o)
}

// tlsModes maps the values of ssl-mode to those of the parameter tls.
var tlsModes = map[string]string{
	"DISABLED": "false", "PREFERRED": "preferred", "REQUIRED": "skip-verify", "VERIFY_CA": "true", "VERIFY_IDENTITY": "true",
}

func configOf(address string) (*mysql.Config, error) {
	u, err := url.Parse(address)
	if err != nil || u.Host == "" || len(u.Path) < 2 {
		return nil, errors.New("the URL of the store is invalid: write mysql://USER:PASSWORD@HOST:PORT/DATABASE")
	}

	server := "tcp(" + u.Host + ")"
	if u.Port() == "" {
		server = "tcp(" + u.Host + ":3306)"
	}
	var parameters []string
	for pair := range strings.SplitSeq(u.RawQuery, "&") {
		name, value, _ := strings.Cut(pair, "=")
		switch mode := tlsModes[strings.ToUpper(value)]; {
		case name == "socket":
			server = "unix(" + u.Query().Get(name) + ")"
		case name == "ssl-mode" && mode != "":
			parameters = append(parameters, "tls="+mode)
		default:
			parameters = append(parameters, strings.ReplaceAll(pair, "/", "%2F"))
		}
	}

	config, err := mysql.ParseDSN(server + "/?" + strings.Join(parameters, "&"))
	if err != nil {
		return nil, errors.New("the URL of the store has invalid parameters: use the parameters of go-sql-driver/mysql")
	}
	config.User = u.User.Username()
	config.Passwd, _ = u.User.Password()
	config.DBName = u.Path[1:]
	return config, nil
}
