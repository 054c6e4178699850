// Package troubles tests that idem does no harm to a system that is slow or full, but healthy. Each trouble happens to the
// same program with idem and without it, on every client.
package troubles
