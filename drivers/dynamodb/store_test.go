package idemdynamodb_test

import (
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/idem-go/idem/driver"
	idemdynamodb "github.com/idem-go/idem/drivers/dynamodb"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/suites/drift"
)

func TestNewRejectsInvalidArguments(t *testing.T) {
	t.Parallel()
	client := new(dynamodb.Client)

	for want, err := range map[string]error{
		"client must not be nil":   testenv.ErrorOf(idemdynamodb.New(nil, "idem")),
		"must be 3 to 255 letters": testenv.ErrorOf(idemdynamodb.New(client, "")),
		"not an ARN":               testenv.ErrorOf(idemdynamodb.New(client, "arn:aws:dynamodb:us-east-1:123456789012:table/idem")),
		"option must not be nil":   testenv.ErrorOf(idemdynamodb.New(client, "idem", nil)),
		"WithClockSkew(-1s)":       testenv.ErrorOf(idemdynamodb.New(client, "idem", idemdynamodb.WithClockSkew(-time.Second))),
		"between 0 and 1m0s":       testenv.ErrorOf(idemdynamodb.New(client, "idem", idemdynamodb.WithClockSkew(time.Hour))),
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got the error %v, want one with %q", err, want)
		}
	}
}

func TestStoresOverlapOnlyOnTheSameTable(t *testing.T) {
	t.Parallel()
	tab := newTable(t)
	elsewhere := dynamodb.New(tab.options, func(o *dynamodb.Options) { o.Region = "eu-west-1" })

	for name, c := range map[string]struct {
		other driver.Driver
		want  bool
	}{
		"another client": {tab.open(t), true},
		"another table":  {newTable(t).open(t), false},
		"another region": {tab.openWith(t, elsewhere), false},
	} {
		if got := tab.open(t).Overlaps(driver.OverlapParams{Scope: "a", Other: c.other, OtherScope: "a"}).Overlap; got != c.want {
			t.Errorf("the store overlaps one with %s: %v, want %v", name, got, c.want)
		}
	}
}

// Nothing deletes expired items here, so this also shows that a late TTL changes no answer.
func TestStoreAnswersAsTheRulesDo(t *testing.T) {
	t.Parallel()
	tab := newTable(t)
	store, err := idemdynamodb.New(tab.admin, tab.name, idemdynamodb.WithClockSkew(0))
	testenv.Must(t, err)
	drift.Check(t, store, testenv.Size(5, 100))
}
