package sdks_test

import (
	"fmt"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec/protobuf"
	"github.com/idem-go/idem/integration/sdks/internal/receiptpb"
	"github.com/idem-go/idem/internal/replaytest"
)

func newReceipt() *receiptpb.Receipt {
	return receiptpb.Receipt_builder{Id: new("r-7"), Cents: new(int64(1250))}.Build()
}

func viewReceipt(r *receiptpb.Receipt) string {
	return fmt.Sprint(r.GetId(), r.GetCents(), r.HasCents(), r.HasFee())
}

func TestOpaqueMessageNeverDiffersSilently(t *testing.T) {
	t.Parallel()
	replaytest.Run(t, replaytest.Setting{}, fragile("receipt", newReceipt(), viewReceipt))
}

func TestWarningAboutAnOpaqueMessageNamesTheCodecThatStoresIt(t *testing.T) {
	t.Parallel()
	_, log := replay(t, newReceipt())
	wantOneWarning(t, log, "codec/protobuf")

	// The middleware's own types aren't messages, so it refuses this codec.
	advised := replaytest.Setting{Options: []idem.OperationOption{idem.WithCodec(protobuf.New())}, RefusesTypes: true}
	replaytest.Run(t, advised, replaytest.Result("receipt", newReceipt(), viewReceipt))
}
