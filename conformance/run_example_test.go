package conformance_test

import "testing"

// The test is not in the file of the example, because the documentation shows only files without
// tests as a whole.
func TestDriverOfTheExamplePasses(t *testing.T) {
	t.Parallel()
	testConformance(t)
}
