package sdks_test

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec/protobuf"
	"github.com/idem-go/idem/integration/results/sdks/internal/receiptpb"
	"github.com/idem-go/idem/internal/testenv/suites/replaytest"
)

func newReceipt() *receiptpb.Receipt {
	return receiptpb.Receipt_builder{Id: new("r-7"), Cents: new(int64(1250))}.Build()
}

func viewReceipt(r *receiptpb.Receipt) string {
	return fmt.Sprint(r.GetId(), r.GetCents(), r.HasCents(), r.HasFee())
}

// hasRaceDetectorData reports whether protobuf added its data for the race detector to each
// message. The default codec can't store that, so its error is about that field.
func hasRaceDetectorData() bool {
	field, found := reflect.TypeFor[receiptpb.Receipt]().FieldByName("XXX_raceDetectHookData")
	return found && field.Type.Size() > 0
}

func TestOpaqueMessageNeverDiffersSilently(t *testing.T) {
	t.Parallel()
	replaytest.Run(t, replaytest.Setting{RefusesTypes: true}, fragile("receipt", newReceipt(), viewReceipt))
}

func TestRefusalOfAnOpaqueMessageNamesTheCodecThatStoresIt(t *testing.T) {
	t.Parallel()
	_, _, err := replay(t, newReceipt())
	if !errors.Is(err, idem.ErrConfig) || !hasRaceDetectorData() && !strings.Contains(err.Error(), "codec/protobuf") {
		t.Errorf("got %v, want a refusal that names the codec", err)
	}

	// The middleware's own types aren't messages, so it refuses this codec.
	advised := replaytest.Setting{Options: []idem.OperationOption{idem.WithCodec(protobuf.New())}, RefusesTypes: true}
	replaytest.Run(t, advised, replaytest.Result("receipt", newReceipt(), viewReceipt))
}
