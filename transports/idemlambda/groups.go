package idemlambda

import (
	"slices"
	"strconv"
	"strings"

	"github.com/aws/aws-lambda-go/events"
)

// splitIntoGroups returns the indexes of each FIFO group's messages, and maps each index to the one
// before it in its group. A standard queue may have group IDs too, but it promises no order, so
// each of its messages forms its own group.
func splitIntoGroups(messages []events.SQSMessage) (groups [][]int, predecessors map[int]int) {
	predecessors = make(map[int]int)
	indexByID := make(map[string]int)
	for i, m := range messages {
		id := m.Attributes["MessageGroupId"]
		if at, known := indexByID[id]; known && strings.HasSuffix(m.EventSourceARN, ".fifo") {
			predecessors[i] = groups[at][len(groups[at])-1]
			groups[at] = append(groups[at], i)
			continue
		}
		indexByID[id] = len(groups)
		groups = append(groups, []int{i})
	}
	return groups, predecessors
}

// rotateByDelivery makes each redelivery of a batch begin with a different group. A message that
// used up the time is the first one in the next delivery, so it would otherwise keep the same
// messages from starting until they all became dead letters.
func rotateByDelivery(groups [][]int, messages []events.SQSMessage) [][]int {
	if len(groups) == 0 {
		return groups
	}
	deliveries, err := strconv.Atoi(messages[0].Attributes["ApproximateReceiveCount"])
	if err != nil || deliveries < 1 {
		return groups
	}
	first := (deliveries - 1) % len(groups)
	return slices.Concat(groups[first:], groups[:first])
}
