package idemhttp

import (
	"maps"
	"net/http"
	"slices"
)

// changes says how to get from one state of a header to another. The middleware shares the header with other
// middlewares, which may keep the map. So it changes single fields, and never replaces the map.
type changes struct {
	set     http.Header
	deleted []string
}

func changesBetween(from, to http.Header) (c changes) {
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

func (c changes) applyTo(h http.Header) {
	for _, name := range c.deleted {
		delete(h, name)
	}
	maps.Copy(h, c.set)
}

// revert gives h the fields of an earlier copy.
func revert(h, earlier http.Header) { changesBetween(h, earlier).applyTo(h) }
