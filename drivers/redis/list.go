package idemredis

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/idem-go/idem/driver"
)

// The bounds on the COUNT argument of SCAN.
const (
	minScan = 100
	maxScan = 1000
)

// cursor says where the next page of a listing begins.
type cursor struct {
	Masters string   `json:"m"` // identifies the masters that are listed
	Done    int      `json:"d"` // how many masters have been read
	Scan    uint64   `json:"s"` // the cursor of SCAN on the next master
	Keys    []string `json:"k"` // keys returned by SCAN but not yet listed; base64 in the encoded cursor
}

// List implements [driver.Lister]. It sends SCAN to every master, and returns the records in no particular order. A
// record may be listed twice. If a master of a cluster is down, List returns an error.
//
// SCAN reads all keys of the database, so a page takes many round trips if few of the keys are records of the store. If a
// master restarts or is replaced during a listing, the listing begins again. A record that moves to another node of a
// cluster during a listing may be missing. For a damaged record, List returns only the key. It leaves out records of a
// newer version, and values that are not records.
func (s *Store) List(ctx context.Context, p driver.ListParams) (driver.ListResult, error) {
	if p.Limit < 1 {
		return driver.ListResult{}, invalid("Limit is %d, but must be above 0", p.Limit)
	}
	at, err := parseCursor(p.After)
	if err != nil {
		return driver.ListResult{}, err
	}
	masters, err := s.masters(ctx)
	if err != nil {
		return driver.ListResult{}, failed("list", err)
	}
	if id := identity(masters); at.Masters != id {
		at = cursor{Masters: id}
	}
	l := &listing{Store: s, p: p, at: at, masters: masters}
	if err := l.page(ctx); err != nil {
		return driver.ListResult{}, failed("list", err)
	}
	return driver.ListResult{Records: l.records, Next: l.next()}, nil
}

// listing collects the records of one page.
type listing struct {
	*Store

	p       driver.ListParams
	at      cursor
	masters []node
	records []driver.Record
}

func (l *listing) page(ctx context.Context) error {
	for len(l.records) < l.p.Limit {
		if len(l.at.Keys) == 0 {
			if l.at.Done >= len(l.masters) {
				return nil
			}
			if err := l.scan(ctx); err != nil {
				return err
			}
			continue
		}
		n := min(len(l.at.Keys), l.p.Limit-len(l.records))
		if err := l.look(ctx, l.at.Keys[:n]); err != nil {
			return err
		}
		l.at.Keys = l.at.Keys[n:]
	}
	return nil
}

// scan sends one SCAN, and stores the returned keys in l.at.Keys.
func (l *listing) scan(ctx context.Context) error {
	c := l.masters[l.at.Done].client
	pattern := glob(l.prefix) + "[1-9]*"
	if l.p.Scope != "" {
		pattern = glob(l.prefix+strconv.Itoa(len(l.p.Scope))+":"+l.p.Scope+":") + "*"
	}
	count := min(max(l.p.Limit, minScan), maxScan)
	reply := c.Do(ctx, Command{"SCAN", strconv.FormatUint(l.at.Scan, 10), "MATCH", pattern, "COUNT", strconv.Itoa(count)})[0]
	if reply.Err != nil {
		return reply.Err
	}
	next, keys, err := scanned(reply)
	if err != nil {
		return err
	}
	slices.Sort(keys)
	l.at.Keys = slices.Compact(keys)
	l.at.Scan = next
	if next == 0 {
		l.at.Done++
	}
	return nil
}

// scanned returns the next cursor and the keys from a reply to SCAN.
func scanned(r Reply) (next uint64, keys []string, err error) {
	parts := asList(r.Value)
	if len(parts) != 2 {
		return 0, nil, fmt.Errorf("unexpected reply to SCAN: %v", r.Value)
	}
	for _, key := range asList(parts[1]) {
		keys = append(keys, asText(key))
	}
	next, err = strconv.ParseUint(asText(parts[0]), 10, 64)
	return next, keys, err
}

// look reads the records of the keys. It uses the client of the store, which knows on which node each key is.
func (l *listing) look(ctx context.Context, physical []string) error {
	var args []string
	if l.p.MaxOutcome > 0 {
		args = []string{strconv.Itoa(min(l.p.MaxOutcome, 1<<30))}
	}
	var requests []request
	var names []driver.Key
	for _, name := range physical {
		if k, ok := parseKey(strings.TrimPrefix(name, l.prefix)); ok {
			requests = append(requests, lookScript.on(name, args...))
			names = append(names, k)
		}
	}
	for i, reply := range sendAll(ctx, l.client, requests) {
		a, err := parse(reply)
		switch {
		case a.verdict == verdictCorrupt && string(a.bytes(0)) == magic && l.p.State == 0:
			l.records = append(l.records, driver.Record{Key: names[i]})
			continue
		case isUnreadable(err):
			continue
		case err != nil:
			return err
		}
		if rec, ok := show(names[i], a); ok && (l.p.State == 0 || rec.State == l.p.State) {
			l.records = append(l.records, rec)
		}
	}
	return nil
}

// next returns the cursor of the next page, or "" if this was the last one.
func (l *listing) next() string {
	if len(l.at.Keys) == 0 && l.at.Done >= len(l.masters) {
		return ""
	}
	for i, k := range l.at.Keys {
		l.at.Keys[i] = base64.StdEncoding.EncodeToString([]byte(k))
	}
	b, _ := json.Marshal(l.at) //nolint:errchkjson // numbers and strings of ASCII
	return base64.RawURLEncoding.EncodeToString(b)
}

func parseCursor(s string) (at cursor, err error) {
	if s == "" {
		return cursor{}, nil
	}
	b, err := base64.RawURLEncoding.DecodeString(s)
	if err == nil {
		err = json.Unmarshal(b, &at)
	}
	for i, k := range at.Keys {
		if err != nil {
			break
		}
		b, err = base64.StdEncoding.DecodeString(k)
		at.Keys[i] = string(b)
	}
	if err != nil || at.Done < 0 {
		return cursor{}, invalid("After must be empty or the Next of another page")
	}
	return at, nil
}

// glob returns a pattern for SCAN that matches only s.
func glob(s string) string {
	return strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`, `]`, `\]`).Replace(s)
}

// parseKey returns the key whose [driver.Key.String] is s.
func parseKey(s string) (driver.Key, bool) {
	length, rest, ok := strings.Cut(s, ":")
	n, err := strconv.Atoi(length)
	if !ok || err != nil || n < 1 || n >= len(rest)-1 || rest[n] != ':' || strconv.Itoa(n) != length {
		return driver.Key{}, false
	}
	return driver.Key{Scope: rest[:n], ID: rest[n+1:]}, true
}
