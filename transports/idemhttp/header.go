package idemhttp

import (
	"maps"
	"net/http"
	"slices"
)

// headerDiff lists the changes that turn one header into another. Other middleware may hold a
// reference to the header map, so it has to be edited in place rather than replaced.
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

// restoreHeader undoes any changes made to h since the snapshot earlier was taken.
func restoreHeader(h, earlier http.Header) { diffHeaders(h, earlier).applyTo(h) }
