package idemredis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"

	"github.com/idem-go/idem/internal/failure"
)

type node struct {
	addr    string
	client  Client
	info    map[string]string // the fields of INFO
	infoErr error             // why the server rejected INFO, or nil
}

// errMasterDown means that some of a cluster's records can't be read.
var errMasterDown = errors.New("a cluster master is not responding, so its records cannot be read")

// masters returns the servers that accept writes, sorted by address. If some of a cluster's masters
// don't respond, it returns the others along with errMasterDown.
func (s *Store) masters(ctx context.Context) ([]node, error) {
	clients, err := s.client.Nodes(ctx)
	if err != nil {
		return nil, err
	}
	if len(clients) == 0 { // no cluster
		n, err := inspectNode(ctx, "", s.client)
		return []node{n}, err
	}

	var nodes []node
	failures := map[string]error{}
	for _, addr := range slices.Sorted(maps.Keys(clients)) {
		if n, err := inspectNode(ctx, addr, clients[addr]); err != nil {
			failures[addr] = err
		} else {
			nodes = append(nodes, n)
		}
	}
	causes := errors.Join(slices.Collect(maps.Values(failures))...)
	if len(nodes) == 0 {
		return nil, causes
	}

	// A node that's down may be a replica or already replaced, so it matters only if it owns slots.
	owners, known := slotOwners(ctx, nodes[0].client)
	nodes = slices.DeleteFunc(nodes, func(n node) bool {
		return n.info["role"] != "master" && (n.infoErr == nil || !slices.Contains(owners, n.addr))
	})
	ownerFailed := slices.ContainsFunc(owners, func(addr string) bool { return failures[addr] != nil })
	if ownerFailed || len(nodes) < max(len(owners), 1) || !known && causes != nil {
		return nodes, errors.Join(errMasterDown, causes)
	}
	return nodes, nil
}

// inspectNode reads a server's INFO. A server that forbids INFO is still usable, so that error goes
// into infoErr instead of being returned.
func inspectNode(ctx context.Context, addr string, c Client) (node, error) {
	info, err := readInfo(ctx, c)
	if isErrorKind(err, failure.Denied) || isErrorKind(err, failure.Wrong) {
		return node{addr: addr, client: c, infoErr: err}, nil
	}
	return node{addr: addr, client: c, info: info}, err
}

// slotOwners returns the addresses of the masters that own slots, as the cluster advertises them.
// known is false if CLUSTER SLOTS fails.
func slotOwners(ctx context.Context, c Client) (addrs []string, known bool) {
	reply := c.Do(ctx, Command{"CLUSTER", "SLOTS"})[0]
	for _, slots := range asList(reply.Value) { // the first slot, the last one, the master, and its replicas
		if fields := asList(slots); len(fields) > 2 && len(asList(fields[2])) > 1 {
			master := asList(fields[2])
			addrs = append(addrs, net.JoinHostPort(asString(master[0]), fmt.Sprint(master[1])))
		}
	}
	slices.Sort(addrs)
	return slices.Compact(addrs), reply.Err == nil
}

// mastersFingerprint changes whenever a master is replaced or restarted, which tells a scan to
// start over.
func mastersFingerprint(masters []node) string {
	var b strings.Builder
	for _, m := range masters {
		b.WriteString(cmp.Or(m.info["run_id"], m.addr))
	}
	return b.String()
}

// readInfo reads the INFO fields that the store needs. It sends one command per section, because
// Redis 6 accepts only one section at a time.
func readInfo(ctx context.Context, c Client) (map[string]string, error) {
	sections := [...]string{"server", "memory", "persistence", "replication"}
	commands := make([]Command, len(sections))
	for i, section := range sections {
		commands[i] = Command{"INFO", section}
	}
	info := make(map[string]string)
	for _, reply := range c.Do(ctx, commands...) {
		if reply.Err != nil {
			return info, reply.Err
		}
		for line := range strings.SplitSeq(asString(reply.Value), "\r\n") {
			if field, value, ok := strings.Cut(line, ":"); ok {
				info[field] = value
			}
		}
	}
	return info, nil
}
