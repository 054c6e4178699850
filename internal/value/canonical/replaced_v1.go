//go:build !(go1.27 && goexperiment.jsonv2)

package canonical

// ReplacedText returns false, because this version of encoding/json escapes what it replaces, so
// that [HidesText] finds it.
func ReplacedText(any, []byte) bool { return false }
