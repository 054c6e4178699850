// Package replays_test runs the suite in internal/testenv/suites/replaytest with the codecs, transforms, and types
// of other modules.
package replays_test

import (
	"errors"
	"reflect"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/shopspring/decimal"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/codec/protobuf"
	"github.com/idem-go/idem/codec/zstd"
	idemmongo "github.com/idem-go/idem/drivers/mongo"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/suites/replaytest"
)

// protoJSONCodec is a codec that a user might write. It takes only messages, but has no CheckType
// method to say so.
type protoJSONCodec struct{}

var errNotAMessage = errors.New("the value isn't a message")

func (protoJSONCodec) Name() string { return "protojson" }

func (protoJSONCodec) Append(dst []byte, v any) ([]byte, error) {
	message, ok := reflect.TypeAssert[proto.Message](reflect.ValueOf(v).Elem())
	if !ok {
		return nil, errNotAMessage
	}
	return protojson.MarshalOptions{}.MarshalAppend(dst, message)
}

func (protoJSONCodec) Decode(data []byte, v any) error {
	target := reflect.ValueOf(v).Elem()
	if !target.Type().Implements(reflect.TypeFor[proto.Message]()) {
		return errNotAMessage
	}
	target.Set(reflect.New(target.Type().Elem()))
	return protojson.Unmarshal(data, target.Interface().(proto.Message))
}

type invoice struct{ Total decimal.Decimal }

type limitError struct{ Limit decimal.Decimal }

func (e *limitError) Error() string { return "the limit is " + e.Limit.String() }

var messageWithOneof = replaytest.Result("message with a oneof", structpb.NewStringValue("receipt-1"), (*structpb.Value).GetStringValue)

func with(opts ...idem.OperationOption) []idem.OperationOption { return opts }

func TestEveryReceiverSeesWhatTheFirstCallerSaw(t *testing.T) {
	t.Parallel()
	compression, err := zstd.New(zstd.WithThreshold(1))
	testenv.Must(t, err)
	// The encoder makes a channel on first use, which mustn't belong to one of the suite's synctest
	// bubbles.
	testenv.Must(t, testenv.ErrorOf(compression.Seal(nil, []byte("first use"), nil)))
	compress := idem.WithTransforms(compression)
	asProtobuf := idem.WithCodec(protobuf.New())

	amount := decimal.New(999, -2)
	libraryTypes := []replaytest.Case{
		replaytest.Result("decimal", invoice{amount}, func(i invoice) string { return i.Total.String() }),
		replaytest.TypedFailure("error with a decimal", &limitError{amount}, func(e *limitError) any { return e.Limit.String() }),
		replaytest.TypedFailure("PgError", &pgconn.PgError{Code: "23514", ConstraintName: "balance"}, func(e *pgconn.PgError) any { return *e }),
	}
	message := []replaytest.Case{messageWithOneof}

	for _, c := range []struct {
		setting replaytest.Setting
		more    []replaytest.Case
	}{
		{replaytest.Setting{Name: "zstd", Options: with(compress)}, libraryTypes},
		{replaytest.Setting{Name: "protobuf", Options: with(asProtobuf), RefusesTypes: true}, message},
		{replaytest.Setting{Name: "protobuf and zstd", Options: with(asProtobuf, compress), RefusesTypes: true}, message},
		{replaytest.Setting{Name: "protobuf in the call", CallOptions: []idem.Option{asProtobuf}, RefusesTypes: true, Omits: true}, nil},
		{replaytest.Setting{Name: "BSON in the call", CallOptions: []idem.Option{idem.WithCodec(idemmongo.Codec())}, RefusesTypes: true, Omits: true}, nil},
	} {
		t.Run(c.setting.Name, func(t *testing.T) {
			t.Parallel()
			replaytest.Run(t, c.setting, append(replaytest.Samples(), c.more...)...)
		})
	}
}

func TestCodecThatTakesOnlyMessagesNeedsNoTypeCheck(t *testing.T) {
	t.Parallel()
	noResult := replaytest.Result("no result", struct{}{}, func(struct{}) string { return "nothing" })
	// A stored HTTP response isn't a message, and without CheckType, the middleware can't find that
	// out at startup.
	setting := replaytest.Setting{Options: with(idem.WithCodec(protoJSONCodec{})), OmitsIn: []string{"HTTP"}}
	replaytest.Run(t, setting, messageWithOneof, noResult)
}

func TestAmountThatWasStoredAsAStringIsReadAsADecimal(t *testing.T) {
	t.Parallel()
	for _, amount := range []string{"9.99", "7", "-1250.5"} {
		stored, err := codec.MessagePack().Append(nil, &struct{ Total string }{amount})
		testenv.Must(t, err)
		var got invoice
		if err := codec.MessagePack().Decode(stored, &got); err != nil || got.Total.String() != amount {
			t.Errorf("%q was read as %v, %v", amount, got.Total, err)
		}
	}
}
