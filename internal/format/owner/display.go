package owner

// ForOperators returns the owner as the command and the console show it, which is without a rerun
// window or a hold, because they explain both in other ways.
func ForOperators(owner string) string { return WithoutWindow(withoutHold(owner)) }
