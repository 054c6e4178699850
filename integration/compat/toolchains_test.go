package compat_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
)

// The fixtures hold what 7d64ad1b wrote when it was built with a toolchain on either side of the
// change that made json.RawMessage an alias.
func TestRawJSONOfAReleaseIsReadWhicheverGoWroteIt(t *testing.T) {
	t.Parallel()
	const want = `value: {"id":"ch_1"}, <nil>
map: {"charges":[{"id":"ch_1"}]}, <nil>
generic: {"Items":[{"id":"ch_1"}]}, <nil>
saga: {"id":"ch_1"}, <nil>
job: {"id":"ch_1"}
`
	reader := checkout.folder(t, "rawjson")
	run(t, ".", "go", "build", "-buildvcs=false", "-o", reader, "testdata/rawjson/main.go")

	for _, writtenWith := range []string{"go1.26.8", "go1.27.3"} {
		t.Run(writtenWith, func(t *testing.T) {
			t.Parallel()
			place := allstores.NewPlace(t, testenv.Postgres)
			readFixture(t, filepath.Join("testdata", "rawjson", writtenWith+".json")).restore(t, place)
			if got := run(t, ".", reader, place.DSN, place.Table); got != strings.Repeat(want, 2) {
				t.Errorf("got\n%s\nwant this for each of the two codecs:\n%s", got, want)
			}
		})
	}
}
