package compat_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
)

// The fixtures hold what 7d64ad1b wrote when it was built with a toolchain on either side of the
// change that made json.RawMessage an alias. GOEXPERIMENT=nojsonv2 undoes that change.
func TestRawJSONOfAReleaseIsReadWithAndWithoutJSONv2(t *testing.T) {
	t.Parallel()
	const want = `value: {"id":"ch_1"}, <nil>
map: {"charges":[{"id":"ch_1"}]}, <nil>
generic: {"Items":[{"id":"ch_1"}]}, <nil>
saga: {"id":"ch_1"}, <nil>
job: {"id":"ch_1"}
`
	readers := map[string]string{}
	for _, experiment := range []string{"jsonv2", "nojsonv2"} {
		readers[experiment] = checkout.folder(t, "rawjson-"+experiment)
		run(t, ".", "env", "GOEXPERIMENT="+experiment, "go", "build", "-buildvcs=false", "-o", readers[experiment], "testdata/rawjson/main.go")
	}

	for _, writtenWith := range []string{"go1.26.8", "go1.27.3"} {
		for readWith, reader := range readers {
			t.Run(fmt.Sprintf("from %s to %s", writtenWith, readWith), func(t *testing.T) {
				t.Parallel()
				place := allstores.NewPlace(t, testenv.Postgres)
				readFixture(t, filepath.Join("testdata", "rawjson", writtenWith+".json")).restore(t, place)
				if got := run(t, ".", reader, place.DSN, place.Table); got != strings.Repeat(want, 2) {
					t.Errorf("got\n%s\nwant this for each of the two codecs:\n%s", got, want)
				}
			})
		}
	}
}
