package compat_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/allstores"
)

// toolchains are the versions of Go on either side of the change that made json.RawMessage an
// alias. The go command downloads the ones that are missing.
var toolchains = []string{"go1.26.8", "go1.27.3"}

func TestRawJSONOfAReleaseIsReadWithEveryToolchain(t *testing.T) {
	t.Parallel()
	const want = `value: {"id":"ch_1"}, <nil>
map: {"charges":[{"id":"ch_1"}]}, <nil>
generic: {"Items":[{"id":"ch_1"}]}, <nil>
saga: {"id":"ch_1"}, <nil>
job: {"id":"ch_1"}
`
	source, err := filepath.Abs("testdata/rawjson/main.go")
	testenv.Must(t, err)
	buildWithEach := func(v *version) map[string]string {
		programs := map[string]string{}
		for _, toolchain := range toolchains {
			programs[toolchain] = v.folder(t, "rawjson-"+toolchain)
			build := append([]string{"GOTOOLCHAIN=" + toolchain, "go", "build"}, v.buildFlags()...)
			run(t, v.source(t), "env", append(build, "-o", programs[toolchain], source)...)
		}
		return programs
	}
	writers, readers := buildWithEach(baseline("7d64ad1b")), buildWithEach(checkout)

	for _, writtenWith := range toolchains {
		for _, readWith := range toolchains {
			t.Run(fmt.Sprintf("from %s to %s", writtenWith, readWith), func(t *testing.T) {
				t.Parallel()
				place := allstores.NewPlace(t, testenv.Postgres)
				run(t, ".", writers[writtenWith], "write", place.DSN, place.Table)
				if got := run(t, ".", readers[readWith], "read", place.DSN, place.Table); got != strings.Repeat(want, 2) {
					t.Errorf("got\n%s\nwant this for each of the two codecs:\n%s", got, want)
				}
			})
		}
	}
}
