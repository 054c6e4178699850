package engine

import "context"

// Simulation is what package idemtest needs to know and to control in the calls that it makes.
type Simulation interface {
	// Notify is called for each event of a call.
	Notify(n Notice)
	// Background returns the context for work that would otherwise begin in a goroutine. The work is done at once.
	Background() context.Context
}

type simulationKey struct{}

// WithSimulation returns a context whose calls belong to s.
func WithSimulation(ctx context.Context, s Simulation) context.Context {
	return context.WithValue(ctx, simulationKey{}, s)
}

// SimulationOf returns the simulation that ctx belongs to, or nil.
func SimulationOf(ctx context.Context) Simulation {
	s, _ := ctx.Value(simulationKey{}).(Simulation)
	return s
}
