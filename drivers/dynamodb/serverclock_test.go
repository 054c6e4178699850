package idemdynamodb_test

import (
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/dynamo"
)

func TestVerifyWarnsAboutAWrongClockButAcceptsTheTable(t *testing.T) {
	t.Parallel()
	tab := newTable(t)
	for serverAhead, want := range map[time.Duration]string{0: "", time.Hour: "behind DynamoDB's", -time.Hour: "ahead of DynamoDB's"} {
		tab.proxy.SetClockAhead(serverAhead)
		warnings, err := tab.verify(t, driver.AtMostOnce)
		testenv.Must(t, err)
		if got := strings.Join(warnings, " "); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("with the server %v ahead, got the warnings %q, want %q", serverAhead, got, want)
		}
	}
}

func TestFreezeDuringVerifyIsNotAWrongClock(t *testing.T) {
	t.Parallel()
	const freeze = time.Hour
	for _, beforeTheRequest := range []bool{true, false} {
		tab := newTable(t)
		if beforeTheRequest {
			tab.proxy.SetClockAhead(freeze)
		}
		tab.proxy.Inject(func(r dynamo.Request) dynamo.Fault {
			if r.Operation == "DescribeTable" {
				tab.advance(freeze)
			}
			return dynamo.NoFault
		})
		if warnings, err := tab.verify(t, driver.AtMostOnce); len(warnings) > 0 || err != nil {
			t.Errorf("got %q, %v, want no warning", warnings, err)
		}
	}
}
