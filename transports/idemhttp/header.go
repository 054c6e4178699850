package idemhttp

import (
	"maps"
	"net/http"
	"slices"
)

// headerDiff is the difference between two states of a header. The middleware shares the header with other middlewares, which may
// keep the map. So it changes single fields, and never replaces the map.
type headerDiff struct {
	set     http.Header
	deleted []string
}

func diffHeaders(from, to http.Header) (c headerDiff) {
	for name := range from {
		if _, kept := to[name]; !kept {
			c.deleted = append(c.deleted, name)
		}
	}
	for name, values := range to {
		if old, had := from[name]; had && slices.Equal(old, values) {
			continue
		}
		if c.set == nil {
			c.set = http.Header{}
		}
		c.set[name] = values
	}
	return c
}

func (c headerDiff) applyTo(h http.Header) {
	for _, name := range c.deleted {
		delete(h, name)
	}
	maps.Copy(h, c.set)
}

// restoreHeader changes h so that it equals the copy earlier.
func restoreHeader(h, earlier http.Header) { diffHeaders(h, earlier).applyTo(h) }
