package main

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/idem-go/idem/internal/admin"
)

// lookalikes maps a number to the unknown outcomes whose keys a spreadsheet would turn into that number.
type lookalikes map[string][]*admin.Record

// findLookalikes leaves out any key that has its own line, since that key evidently survived.
func (f keysFile) findLookalikes(unknownByID map[string][]*admin.Record) lookalikes {
	hasLine := map[*admin.Record]bool{}
	for _, line := range f.lines {
		if r, _, err := line.selectWithFence(unknownByID); err == nil {
			hasLine[r] = true
		}
	}

	found := lookalikes{}
	for _, records := range unknownByID {
		for _, r := range records {
			for _, number := range savedAsNumbers(r.Key) {
				if number != r.Key && !hasLine[r] {
					found[number] = append(found[number], r)
				}
			}
		}
	}
	return found
}

// check refuses the record that a line selected if the line may have had another key before it was saved.
// fence is the line's fence, or 0.
func (l lookalikes) check(selected *admin.Record, fence int64) error {
	var others []string
	for _, r := range l[selected.Key] {
		if fence == 0 || fence == r.Fence {
			others = append(others, strconv.Quote(r.Key))
		}
	}
	if len(others) == 0 {
		return nil
	}
	slices.Sort(others)
	return fmt.Errorf("this may mean the unknown outcome %q, or %s if a spreadsheet saved it as a number; format the column as text "+
		"and enter the key again, or if you did check %[1]q, resolve it separately", selected.Key, strings.Join(slices.Compact(others), " or "))
}

var numberPattern = regexp.MustCompile(`^[+-]?(\d+\.?\d*|\.\d+)([eE][+-]?\d+)?$`)

var scientificPattern = regexp.MustCompile(`^\d(\.\d+)?E[+-]\d\d+$`)

// savedAsNumbers returns what a spreadsheet may save for a key that it takes for a number. It drops a plus sign
// and needless zeros, and keeps only 15 digits, by either rounding or truncating. It may also use scientific notation.
func savedAsNumbers(key string) []string {
	const digitsKept = 15
	key = strings.TrimSpace(key)
	if !numberPattern.MatchString(key) {
		return nil
	}

	var numbers []string
	if value, err := strconv.ParseFloat(key, 64); err == nil {
		rounded, _ := strconv.ParseFloat(strconv.FormatFloat(value, 'e', digitsKept-1, 64), 64)
		numbers = append(numbers, strconv.FormatFloat(rounded, 'f', -1, 64),
			strconv.FormatFloat(value, 'E', 2, 64), strconv.FormatFloat(value, 'E', 5, 64))
	}
	if digits := strings.TrimLeft(key, "+0"); len(digits) > digitsKept && !strings.ContainsAny(digits, "-.eE") {
		numbers = append(numbers, digits, digits[:digitsKept]+strings.Repeat("0", len(digits)-digitsKept))
	}
	return numbers
}
