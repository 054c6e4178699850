package call

import (
	"reflect"
	"testing"
)

func TestEveryStageOfALookupEndsWithARuleThatAlwaysApplies(t *testing.T) {
	t.Parallel()
	for stage, rules := range lookupRules {
		for i, rule := range rules {
			isDefault := reflect.ValueOf(rule.when).Pointer() == reflect.ValueOf(otherwise).Pointer()
			if isLast := i == len(rules)-1; isDefault != isLast {
				t.Errorf("stage %d, rule %d: always applies is %v, but last is %v", stage, i, isDefault, isLast)
			}
		}
	}
}
