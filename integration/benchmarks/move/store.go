//go:build linux

package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"strings"

	"github.com/go-sql-driver/mysql"
	"github.com/redis/rueidis"

	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/stores"
	_ "github.com/idem-go/idem/stores/mysql"
	_ "github.com/idem-go/idem/stores/postgres"
	_ "github.com/idem-go/idem/stores/redis"
	_ "github.com/idem-go/idem/stores/sqlite"
)

// store is a new table or prefix.
type store struct {
	driver.Mover

	opened    stores.Store
	url, name string
}

func openStore(ctx context.Context, kind, dir string) (_ *store, err error) {
	s := &store{name: "move_" + strings.ToLower(rand.Text()[:10])}
	switch server := os.Getenv("IDEM_TEST_" + strings.ToUpper(kind)); {
	case kind == "sqlite":
		s.url = "sqlite:" + filepath.Join(dir, "idem.db")
	case server == "":
		return nil, fmt.Errorf(`no server for %q; run scripts/services up and eval "$(scripts/services env)"`, kind)
	case kind == "redis":
		s.url = "redis://" + server
	case kind == "mysql":
		c, err := mysql.ParseDSN(server)
		if err != nil {
			return nil, err
		}
		s.url = fmt.Sprintf("mysql://%s:%s@%s/%s", c.User, c.Passwd, c.Addr, c.DBName)
	default:
		s.url = server
	}
	s.url += "#" + s.name
	if s.opened, err = stores.Open(ctx, s.url, stores.Options{}); err != nil {
		return nil, err
	}
	s.Mover, _ = driver.As[driver.Mover](s.opened.Driver)
	return s, nil
}

func (s *store) remove() {
	defer func() { _ = s.opened.Close() }()
	var err error
	switch tables, isSQL := s.Mover.(*idemsql.Store); {
	case strings.HasPrefix(s.url, "sqlite:"): // its folder is removed
	case isSQL:
		_, err = tables.DB().ExecContext(context.Background(), "DROP TABLE "+s.name+", "+s.name+"_version")
	default:
		err = s.removeKeys(context.Background())
	}
	if err != nil {
		log.Printf("cannot remove %s: %v", s.name, err)
	}
}

func (s *store) removeKeys(ctx context.Context) error {
	c, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{os.Getenv("IDEM_TEST_REDIS")}, DisableCache: true, ForceSingleClient: true})
	if err != nil {
		return err
	}
	defer c.Close()
	for cursor := uint64(0); ; {
		page, err := c.Do(ctx, c.B().Scan().Cursor(cursor).Match(s.name+"*").Count(5000).Build()).AsScanEntry()
		if err == nil && len(page.Elements) > 0 {
			err = c.Do(ctx, c.B().Unlink().Key(page.Elements...).Build()).Error()
		}
		if cursor = page.Cursor; cursor == 0 || err != nil {
			return err
		}
	}
}
