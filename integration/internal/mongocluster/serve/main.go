// Command serve runs a MongoDB cluster for scripts/services, until it gets a signal or a server
// ends. When the cluster accepts writes, it creates the file "ready" in the folder of the data.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"github.com/idem-go/idem/integration/internal/mongocluster"
)

var errEnded = errors.New("a server has ended")

func main() {
	var config mongocluster.Config

	flag.StringVar(&config.Mongod, "mongod", "mongod", "the path of mongod")
	flag.StringVar(&config.Dir, "dir", "data", "the folder for data and logs")
	flag.StringVar(&config.Bind, "bind", "127.0.0.1", "the address on which the servers listen")
	flag.IntVar(&config.Shards, "shards", 0, "the number of shards; 0 for a replica set")
	flag.IntVar(&config.Members, "members", 1, "the number of members of each replica set")
	next := flag.Int("port", 27017, "the first of the consecutive ports")
	flag.Parse()

	config.Port = func() int {
		port := *next
		*next++

		return port
	}

	if err := serve(config); err != nil {
		log.Fatal(err)
	}
}

func serve(config mongocluster.Config) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	cluster, err := mongocluster.Start(ctx, config)
	if err != nil {
		return err
	}
	defer cluster.Stop()

	if err := os.WriteFile(filepath.Join(config.Dir, "ready"), nil, 0o600); err != nil {
		return fmt.Errorf("report that the cluster is ready: %w", err)
	}

	servers := cluster.Servers()
	ended := make(chan *mongocluster.Server, len(servers))

	for _, server := range servers {
		go func() {
			<-server.Ended()
			ended <- server
		}()
	}

	select {
	case <-ctx.Done():
		return nil
	case server := <-ended:
		return fmt.Errorf("%w, see %s", errEnded, server.Log())
	}
}
