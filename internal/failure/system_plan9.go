package failure

// transientSystemError always returns false, because Plan 9 has no error numbers.
func transientSystemError(error) bool { return false }
