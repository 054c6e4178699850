package idemredis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// A scan misses a key that moves to a master that it already visited, and its cursor means nothing to
// another server. An export therefore reads the topology before and after, and fails unless it's the same.

const clusterSlots = 16384

var (
	errResharding = errors.New("the cluster is moving keys between its nodes; try again once it has finished resharding")
	errReshaped   = errors.New("a master was replaced or the cluster moved keys, so some records may be missing; try again")
)

// topology describes where the keys are.
type topology struct {
	masters []node
	owners  []int  // the index in masters of each slot's owner, or -1; nil without a cluster
	version string // changes whenever keys move, even if they move back

	isResharding bool
}

type slotRange struct{ first, last int }

func (t *topology) isCluster() bool { return t.owners != nil }

// readStableTopology returns an error unless every key is on one of the masters that it found.
func (s *Store) readStableTopology(ctx context.Context) (topology, error) {
	t, err := s.readTopology(ctx)
	if err == nil && t.isResharding {
		err = errResharding
	}
	return t, err
}

func (s *Store) readTopology(ctx context.Context) (t topology, err error) {
	if t.masters, err = s.masters(ctx); err != nil {
		return t, err
	}
	for _, m := range t.masters {
		if m.infoErr != nil {
			return t, fmt.Errorf("cannot notice a failover without INFO (see %s): %w", permissionsURL, m.infoErr)
		}
		if m.info["role"] == "slave" {
			return t, errors.New("the server is a replica, which may lack some records; use its master")
		}
		// A server that's promoted, even for the second time, starts a new history.
		t.version += m.info["run_id"] + m.info["master_replid"]
	}
	// go-redis can use its cluster client for a master behind Sentinel.
	if m := t.masters[0]; m.addr == "" || len(t.masters) == 1 && cmp.Or(m.info["server_mode"], m.info["redis_mode"]) == "standalone" {
		return t, nil
	}
	return t, t.readSlots(ctx)
}

// checkTopology returns an error if any key may have moved since before was read.
func (s *Store) checkTopology(ctx context.Context, before topology) error {
	after, err := s.readStableTopology(ctx)
	if err == nil && after.version != before.version {
		return errReshaped
	}
	return err
}

// readSlots asks each master of a cluster about itself, because only the two nodes of a migration know about it.
func (t *topology) readSlots(ctx context.Context) error {
	var scanned, owners []string
	t.owners = slices.Repeat([]int{-1}, clusterSlots)
	for i, m := range t.masters {
		replies := m.client.Do(ctx, Command{"CLUSTER", "NODES"}, Command{"INFO", "commandstats"})
		if err := cmp.Or(replies[0].Err, replies[1].Err); err != nil {
			return fmt.Errorf("cannot tell whether the cluster is resharding (a move needs +cluster|nodes): %w", err)
		}

		var own clusterNode
		listing := strings.TrimPrefix(asString(replies[0].Value), "txt:") // rueidis leaves the type in a verbatim string
		for line := range strings.Lines(listing) {
			n := parseClusterNode(line)
			if len(n.slots) > 0 {
				owners = append(owners, n.id)
			}
			if n.isSelf {
				own = n
			}
		}
		t.isResharding = t.isResharding || own.isMigrating
		scanned = append(scanned, own.id)
		t.assignSlots(i, own.slots)
		t.version += fmt.Sprint(own, countMigrations(asString(replies[1].Value)))
	}

	// The client may not have discovered a new master yet.
	if slices.ContainsFunc(owners, func(id string) bool { return !slices.Contains(scanned, id) }) {
		return errReshaped
	}
	return nil
}

func (t *topology) assignSlots(master int, ranges []slotRange) {
	for _, r := range ranges {
		for slot := r.first; slot <= min(r.last, clusterSlots-1); slot++ {
			t.owners[slot] = master
		}
	}
}

// clusterNode is a line in the reply to CLUSTER NODES.
type clusterNode struct {
	id, epoch   string
	slots       []slotRange
	isSelf      bool
	isMigrating bool
}

func parseClusterNode(line string) clusterNode {
	const idField, flagsField, epochField, firstSlotField = 0, 2, 6, 8
	fields := strings.Fields(line)
	if len(fields) < firstSlotField {
		return clusterNode{}
	}

	n := clusterNode{id: fields[idField], epoch: fields[epochField], isSelf: strings.Contains(fields[flagsField], "myself")}
	for _, field := range fields[firstSlotField:] { // such as "7", "0-5460", or "[7->-ID]"
		from, to, _ := strings.Cut(field, "-")
		first, err := strconv.Atoi(from)
		if err != nil {
			n.isMigrating = true
			continue
		}
		last, _ := strconv.Atoi(cmp.Or(to, from))
		n.slots = append(n.slots, slotRange{first, last})
	}
	return n
}

// countMigrations returns how often a node ran MIGRATE, which reveals a resharding that began and was
// canceled. It returns "" for a node that never did.
func countMigrations(commandStats string) string {
	_, rest, _ := strings.Cut(commandStats, "cmdstat_migrate:")
	calls, _, _ := strings.Cut(rest, ",")
	return calls
}

// sendToMasters calls send with each master's share of the commands, whose first argument must be their key. It
// returns the replies in the commands' order.
func (t *topology) sendToMasters(commands []Command, send func(master Client, commands []Command) ([]Reply, error)) ([]Reply, error) {
	if !t.isCluster() && len(commands) > 0 {
		return send(t.masters[0].client, commands)
	}
	shares, places := make([][]Command, len(t.masters)), make([][]int, len(t.masters))
	for i, c := range commands {
		master := t.owners[slotOf(c[1])]
		if master < 0 {
			return nil, errMasterDown
		}
		shares[master] = append(shares[master], c)
		places[master] = append(places[master], i)
	}

	all := make([]Reply, len(commands))
	for master, share := range shares {
		if len(share) == 0 {
			continue
		}
		replies, err := send(t.masters[master].client, share)
		if err != nil {
			return nil, err
		}
		for i, reply := range replies {
			all[places[master][i]] = reply
		}
	}
	return all, nil
}

// slotOf returns a key's slot in a cluster, which comes from the CRC-16/XMODEM of its hash tag, or of the
// whole key if it has none.
func slotOf(key string) int {
	_, afterBrace, _ := strings.Cut(key, "{")
	if tag, _, isClosed := strings.Cut(afterBrace, "}"); isClosed && tag != "" {
		key = tag
	}

	const polynomial = 0x1021
	var crc uint16
	for i := range len(key) {
		crc ^= uint16(key[i]) << 8
		for range 8 {
			crc = crc<<1 ^ crc>>15*polynomial
		}
	}
	return int(crc) % clusterSlots
}
