package call

import (
	"strings"

	api "github.com/idem-go/idem/internal/api"
)

// IsSearchPause reports whether a run failed only because it was too soon to repeat a search that failed.
func IsSearchPause(err error) bool {
	return hasOnly(err, func(part error) bool {
		own, ok := part.(*api.Error) //nolint:errorlint // hasOnly unwraps
		return ok && strings.HasSuffix(own.Detail, searchPauseText)
	})
}
