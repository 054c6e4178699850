package idemredis

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/diskmap"
	"github.com/idem-go/idem/internal/driverkit/moving"
	"github.com/idem-go/idem/internal/format/identity"
)

// Only a call's step list knows a finished step's name and retention. The step's key usually shows which
// list that is, so an export reads the list right after the step. If a key was shortened, or a list is too
// long to read again for each of its steps, the export scans for all the lists once, and keeps them in a
// map that spills to disk.

const maxRereadSteps = 32

// addSteps sets Step and Retention in the entries that are finished steps.
func (x *exporter) addSteps(ctx context.Context, entries []driver.Entry) error {
	var unmapped []*driver.Entry
	for i := range entries {
		e := &entries[i]
		if e.State != driver.StateCompleted || !x.space.HasSteps(e.Key.Scope) {
			continue
		}
		call := moving.CallOfStep(e.Key)
		if call == nil || x.steps != nil {
			isFound, err := x.addStepFromMap(ctx, e)
			if err != nil {
				return err
			}
			if isFound || call == nil {
				continue
			}
		}
		e.Step = call
		unmapped = append(unmapped, e)
	}
	return x.addStepsFromLists(ctx, unmapped)
}

// withoutExpiredSteps drops any step that expired, along with its list, after it was read. Only the list has
// its retention, so its copy would stay forever.
func (x *exporter) withoutExpiredSteps(ctx context.Context, entries []driver.Entry) (_ []driver.Entry, err error) {
	entries = slices.DeleteFunc(entries, func(e driver.Entry) bool {
		if err != nil || e.Step != nil || e.State != driver.StateCompleted || e.Retention != driver.RetainForever || !x.space.HasSteps(e.Key.Scope) {
			return false
		}
		var exists bool
		_, exists, err = x.readAgain(ctx, x.redisKey(e.Key))
		return !exists
	})
	return entries, err
}

// addStepsFromLists looks for each step in the list of the call that its Step names, and clears Step if it isn't there.
func (x *exporter) addStepsFromLists(ctx context.Context, steps []*driver.Entry) error {
	var names []string
	places, placeOfList := make([]int, len(steps)), make(map[string]int, len(steps))
	for i, e := range steps {
		name := x.stepListKey(keyGeneration{e.Step.Key, e.Step.Generation})
		place, isKnown := placeOfList[name]
		if !isKnown {
			place = len(names)
			placeOfList[name] = place
			names = append(names, name)
		}
		places[i] = place
	}
	lists, err := x.readLists(ctx, names)
	if err != nil {
		return err
	}

	for i, e := range steps {
		if value, isListed := lists[places[i]][e.Key.String()]; isListed {
			applyListValue(e, asString(value))
		} else {
			e.Step = nil
		}
	}
	if slices.ContainsFunc(lists, func(list map[string]any) bool { return len(list) > maxRereadSteps }) {
		return x.fillStepMap(ctx)
	}
	return nil
}

// readLists reads each of the hashes from its master.
func (x *exporter) readLists(ctx context.Context, names []string) ([]map[string]any, error) {
	commands := make([]Command, len(names))
	for i, name := range names {
		commands[i] = Command{"HGETALL", name}
	}
	replies, err := x.topology.sendToMasters(commands, func(master Client, commands []Command) ([]Reply, error) {
		return master.Do(ctx, commands...), nil
	})
	if err != nil {
		return nil, err
	}

	lists := make([]map[string]any, len(replies))
	for i, reply := range replies {
		if reply.Err != nil && isDeniedInScript(reply.Err) {
			return nil, fmt.Errorf("cannot read the lists of steps (see %s): %w", permissionsURL, reply.Err)
		}
		if lists[i], err = parseHash(reply); err != nil {
			return nil, err
		}
	}
	return lists, nil
}

// parseHash accepts the reply to HGETALL from any client and protocol.
func parseHash(r Reply) (map[string]any, error) {
	if r.Err != nil {
		return nil, r.Err
	}
	switch value := r.Value.(type) {
	case map[string]any:
		return value, nil
	case map[any]any:
		hash := make(map[string]any, len(value))
		for field, v := range value {
			hash[asString(field)] = v
		}
		return hash, nil
	case []any:
		hash := make(map[string]any, len(value)/2)
		for ; len(value) >= 2; value = value[2:] {
			hash[asString(value[0])] = value[1]
		}
		return hash, nil
	}
	return nil, fmt.Errorf("unexpected reply to HGETALL of type %T", r.Value)
}

// applyListValue adds what a step's entry in its list says to e and e.Step; see [Store.stepListKey].
func applyListValue(e *driver.Entry, value string) {
	digits, name, _ := strings.Cut(value, ":")
	e.Step.Name = name
	if millis, _ := strconv.ParseInt(digits, 10, 64); millis > 0 && millis < driver.RetainForever.Milliseconds() {
		e.Retention = time.Duration(millis) * time.Millisecond
	}
}

func (x *exporter) addStepFromMap(ctx context.Context, e *driver.Entry) (isFound bool, _ error) {
	if err := x.fillStepMap(ctx); err != nil {
		return false, err
	}
	value, isFound, err := x.steps.Get(e.Key.String())
	if parts, _ := identity.SplitParts(string(value)); len(parts) == 2 {
		g, _ := parseKeyGeneration(parts[0])
		e.Step = &driver.StepOf{Key: g.key, Generation: g.number}
		applyListValue(e, parts[1])
	}
	return isFound, err
}

// fillStepMap reads all of the key space's step lists, unless it already did.
func (x *exporter) fillStepMap(ctx context.Context) error {
	if x.steps != nil {
		return nil
	}
	x.steps = diskmap.New()
	for page, err := range x.scan(ctx, stepListName+"*") {
		if err != nil {
			return err
		}
		if err := x.addListsToMap(ctx, page.names); err != nil {
			return err
		}
	}
	return nil
}

func (x *exporter) addListsToMap(ctx context.Context, names []string) error {
	lists, err := x.readLists(ctx, names)
	if err != nil {
		return err
	}
	for i, list := range lists {
		generation := strings.TrimPrefix(names[i], x.prefix+stepListName)
		for step, value := range list {
			if err := x.steps.Put(step, []byte(identity.JoinParts(generation, asString(value)))); err != nil {
				return err
			}
		}
	}
	return nil
}

func (x *exporter) closeStepMap() {
	if x.steps != nil {
		_ = x.steps.Close()
	}
}
