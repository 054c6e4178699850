package idemredis

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// scopesPerIdleScript keeps a script short, and near the size that the server reads in one turn.
const scopesPerIdleScript = 16

var errCannotPlaceKeys = errors.New("the server does not tell its ID, or a hook changes keys")

// indexPlaces remembers which unfinished indexes have all of their shards on one server. Unlike other
// [shortcuts], a search for idle scopes expects to find nothing, which is also what it would find if a proxy
// kept the keys elsewhere. So once a minute, a script for each key asks which server receives it.
type indexPlaces struct {
	mu       sync.Mutex
	isWhole  map[indexPlace]bool
	since    time.Time // when isWhole was last cleared
	failedAt time.Time
}

type indexPlace struct{ server, scope string }

func (p *indexPlaces) get(at indexPlace) (isWhole, isKnown bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	isWhole, isKnown = p.isWhole[at]
	return isWhole, isKnown && time.Since(p.since) < shortcutPause
}

func (p *indexPlaces) set(at indexPlace, isWhole bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Since(p.since) >= shortcutPause {
		p.isWhole, p.since = map[indexPlace]bool{}, time.Now()
	}
	p.isWhole[at] = isWhole
}

// pause stops the search for a while. It doesn't pause the other shortcuts, which need no INFO.
func (p *indexPlaces) pause() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failedAt = time.Now()
}

func (p *indexPlaces) isPaused() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Since(p.failedAt) < shortcutPause
}

// idleScopes implements [traits.SharedPoll.IdleScopes].
func (s *Store) idleScopes(ctx context.Context, scopes []string) ([]string, error) {
	if !s.mayTakeShortcut() || s.indexPlaces.isPaused() {
		return nil, nil
	}
	idle, err := s.findIdleScopes(ctx, scopes)
	if err != nil && ctx.Err() == nil {
		s.indexPlaces.pause()
	}
	return idle, err
}

func (s *Store) findIdleScopes(ctx context.Context, scopes []string) (idle []string, _ error) {
	groups := slices.Collect(slices.Chunk(scopes, scopesPerIdleScript))
	requests := make([]scriptRequest, len(groups))
	for i, group := range groups {
		requests[i] = idleScript.requestWithKeys(s.unfinishedIndexKeys(group...))
	}
	replies, err := s.runIdleScripts(ctx, requests)
	if err != nil {
		return nil, err
	}

	var unplaced []indexPlace
	for i, group := range groups {
		for j, scope := range group {
			if strings.Contains(replies[i].due[j*indexShards:(j+1)*indexShards], "1") {
				continue
			}
			at := indexPlace{replies[i].server, scope}
			if isWhole, isKnown := s.indexPlaces.get(at); !isKnown {
				unplaced = append(unplaced, at)
			} else if isWhole {
				idle = append(idle, scope)
			}
		}
	}
	whole, err := s.placeIndexes(ctx, unplaced)
	return append(idle, whole...), err
}

// placeIndexes finds out which of the indexes are wholly on their servers, and returns their scopes.
func (s *Store) placeIndexes(ctx context.Context, places []indexPlace) (whole []string, _ error) {
	var requests []scriptRequest
	for _, at := range places {
		for _, key := range s.unfinishedIndexKeys(at.scope) {
			requests = append(requests, idleScript.request(key))
		}
	}
	replies, err := s.runIdleScripts(ctx, requests)
	if err != nil {
		return nil, err
	}
	for i, at := range places {
		isWhole := !slices.ContainsFunc(replies[i*indexShards:(i+1)*indexShards], func(r idleReply) bool { return r.server != at.server })
		if s.indexPlaces.set(at, isWhole); isWhole {
			whole = append(whole, at.scope)
		}
	}
	return whole, nil
}

func (s *Store) unfinishedIndexKeys(scopes ...string) []string {
	keys := make([]string, 0, len(scopes)*indexShards)
	for _, scope := range scopes {
		for shard := range indexShards {
			keys = append(keys, string(s.unfinishedIndex(scope))+strconv.Itoa(shard))
		}
	}
	return keys
}

// idleReply is idle.lua's reply.
type idleReply struct{ server, due string }

func (s *Store) runIdleScripts(ctx context.Context, requests []scriptRequest) ([]idleReply, error) {
	answers, err := s.runScripts(ctx, requests...)
	if err != nil {
		return nil, err
	}
	replies := make([]idleReply, len(answers))
	for i, a := range answers {
		r := idleReply{server: string(a.bytesAt(0)), due: string(a.bytesAt(2))}
		if r.server == "" || string(a.bytesAt(1)) != requests[i].key || len(r.due) != 1+requests[i].moreKeys {
			return nil, errCannotPlaceKeys
		}
		replies[i] = r
	}
	return replies, nil
}
