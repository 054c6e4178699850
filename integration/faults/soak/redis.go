package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/redis/rueidis"

	"github.com/idem-go/idem/driver"
	idemredis "github.com/idem-go/idem/drivers/redis"
)

func openRedis(context.Context) (*backend, error) {
	address := os.Getenv("IDEM_TEST_REDIS")
	if address == "" {
		return nil, nil //nolint:nilnil // nil: this server is not tested
	}
	if !strings.Contains(address, "://") {
		address = "redis://" + address
	}
	o, err := rueidis.ParseURL(address)
	if err != nil {
		return nil, err
	}
	b := &backend{name: "Redis"}
	if err := b.openProxy(o.InitAddress[0]); err != nil {
		return nil, err
	}
	proxied := o
	proxied.InitAddress = []string{b.proxy.Addr()}
	return b, b.openClients(o, proxied)
}

// openRedisGroup returns a function that connects to Redis Cluster or Redis Sentinel. Their clients
// discover the server addresses themselves, so they cannot use a proxy.
func openRedisGroup(name, variable string) func(context.Context) (*backend, error) {
	return func(context.Context) (*backend, error) {
		addresses := os.Getenv(variable)
		if addresses == "" {
			return nil, nil
		}
		o := rueidis.ClientOption{InitAddress: strings.Split(addresses, ",")}
		if strings.Contains(name, "Sentinel") {
			o.Sentinel.MasterSet = "idem"
		}
		b := &backend{name: name}
		c, err := rueidis.NewClient(o)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		b.closers = append(b.closers, func() error { c.Close(); return nil })
		b.masters = func(ctx context.Context) string { return masters(ctx, c) }
		return b, b.openClients(o, o)
	}
}

// masters returns the replication IDs of all masters. A failover changes them.
func masters(ctx context.Context, c rueidis.Client) string {
	var all []string
	for _, node := range c.Nodes() {
		info, err := node.Do(ctx, node.B().Info().Section("replication").Build()).ToString()
		if err != nil || !strings.Contains(info, "role:master") {
			continue
		}
		_, id, _ := strings.Cut(info, "master_replid:")
		id, _, _ = strings.Cut(id, "\r\n")
		all = append(all, id)
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

func (b *backend) openClients(direct, proxied rueidis.ClientOption) error {
	prefix := "soak-" + strings.ToLower(rand.Text()[:10]) + ":"
	open := func(o rueidis.ClientOption) (driver.Driver, error) {
		c, err := rueidis.NewClient(o)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", b.name, err)
		}
		b.closers = append(b.closers, func() error { c.Close(); return nil })
		return idemredis.New(c, idemredis.WithPrefix(prefix))
	}
	var err error
	if b.clean, err = open(direct); err != nil {
		return err
	}
	for range handleCount {
		d, err := open(proxied)
		if err != nil {
			return err
		}
		b.handles = append(b.handles, d)
	}
	return nil
}
