package sdks_test

import (
	"context"
	"database/sql"
	"errors"
	"math/big"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgtype"
	"github.com/shopspring/decimal"
	"github.com/stripe/stripe-go/v87"
	"google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/protobuf/proto"
	"gorm.io/gorm"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// wantUsable checks that value needs no option as a result, a job's input, or a fingerprint.
func wantUsable[T any](t *testing.T, value T) {
	t.Helper()
	replayed, log, err := replay(t, value)
	if err != nil || asJSON(replayed) != asJSON(value) {
		t.Errorf("%T: got %s, %v; want %s", value, asJSON(replayed), err, asJSON(value))
	}
	log.WantLines(t, 0, "ignored field")

	op := stores.Operation(t, "jobs", stores.Memory(t), idem.AtLeastOnce)
	enqueue, err := idem.Later(op, jobName, idem.KeyOf(func(T) string { return jobKey }),
		func(context.Context, T) error { return nil }, idem.WithInputFingerprint())
	testenv.Must(t, err)
	testenv.Must(t, errors.Join(enqueue(t.Context(), value), op.Drain(t.Context())))
}

func TestOrdinaryRowsAndMessagesNeedNoOption(t *testing.T) {
	t.Parallel()
	type gormOrder struct {
		gorm.Model

		Total decimal.Decimal
		Memo  sql.NullString
	}
	wantUsable(t, &gormOrder{ID: 7, CreatedAt: time.Now(), Total: decimal.New(40, 2), Memo: sql.NullString{Valid: true}})

	type sqlcOrder struct {
		ID     pgtype.UUID
		Total  pgtype.Numeric
		Memo   pgtype.Text
		PaidAt pgtype.Timestamptz
	}
	wantUsable(t, sqlcOrder{
		ID:     pgtype.UUID{Bytes: [16]byte{7}, Valid: true},
		Total:  pgtype.Numeric{Int: big.NewInt(4000), Valid: true},
		Memo:   pgtype.Text{Valid: true},
		PaidAt: pgtype.Timestamptz{Time: time.Now(), Valid: true},
	})

	message := &grpc_testing.SimpleResponse{Username: "ann", Payload: &grpc_testing.Payload{Body: []byte("receipt")}}
	testenv.Must(t, testenv.ErrorOf(proto.Marshal(message))) // which sets the message's unexported fields
	wantUsable(t, message)

	const body = `{"id":"pi_1","amount":4000,"customer":"cus_1","latest_charge":{"id":"ch_1","source":{"id":"card_1","object":"card"}}}`
	intent := decode[stripe.PaymentIntent](t, body)
	intent.LastResponse = &stripe.APIResponse{StatusCode: http.StatusOK, Header: http.Header{"Request-Id": {"req_1"}}, RawJSON: []byte(body)}
	wantUsable(t, intent)
}

func TestStripeParametersWithAConnectedAccountAreNoFingerprint(t *testing.T) {
	t.Parallel()
	op := stores.Operation(t, "payouts", stores.Memory(t), idem.AtLeastOnce)
	payOut := func(key string, request any) error {
		return idem.Do(t.Context(), key, func(context.Context) error { return nil }, idem.On(op), idem.WithFingerprint(request))
	}
	params := &stripe.PayoutCreateParams{Amount: stripe.Int64(4000)}
	testenv.Must(t, payOut("own account", params))

	params.SetStripeAccount("acct_ann")
	if err := payOut("own account", params); !errors.Is(err, idem.ErrConfig) || !strings.Contains(err.Error(), "StripeAccount") {
		t.Errorf("got %v, want a refusal that names the account's field", err)
	}

	type payout struct {
		Account string
		Params  *stripe.PayoutCreateParams
	}
	testenv.Must(t, payOut("advised", payout{"acct_ann", params}))
	if err := payOut("advised", payout{"acct_bob", params}); !errors.Is(err, idem.ErrMismatch) {
		t.Errorf("got %v for another account, want ErrMismatch", err)
	}
}
