package engine

// IsSimulated reports whether the engine's store belongs to a [Simulation].
func (e *Engine) IsSimulated() bool { return e.simulation != nil }
