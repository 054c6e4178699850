package sdks_test

import (
	"fmt"
	"testing"

	ory "github.com/ory/client-go"

	"github.com/idem-go/idem/internal/testenv/suites/replaytest"
)

// openapi-generator's nullable types keep their value, and whether it was set, in unexported
// fields.
func TestOpenAPIGeneratorAccessorsAreReplayed(t *testing.T) {
	t.Parallel()
	identity := func(name, organization string) replaytest.Case {
		body := `{"id":"ann","schema_id":"s","schema_url":"u","traits":{"plan":"gold"},"region":"eu"` + organization + `}`
		return replaytest.Result(name, decode[ory.Identity](t, body), func(i *ory.Identity) string {
			id, isSet := i.GetOrganizationIdOk()
			return asJSON([]any{i.GetId(), i.GetTraits(), i.HasState(), i.HasOrganizationId(), id, isSet, i})
		})
	}
	union := ory.UiNodeInputAttributesAsUiNodeAttributes(ory.NewUiNodeInputAttributes(false, "amount", "input", "number"))

	replaytest.Run(t, replaytest.Setting{},
		identity("a value", `,"organization_id":"shop"`),
		identity("null", `,"organization_id":null`),
		identity("a missing field", ""),
		replaytest.Result("oneOf", &union, func(u *ory.UiNodeAttributes) string { return fmt.Sprintf("%T %s", u.GetActualInstance(), asJSON(u)) }),
	)
}
