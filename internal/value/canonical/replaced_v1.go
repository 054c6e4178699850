//go:build !goexperiment.jsonv2

package canonical

// ReplacedText returns false, because with GOEXPERIMENT=nojsonv2, encoding/json escapes what it replaces, so
// that [HidesText] finds it.
func ReplacedText(any, []byte) bool { return false }
