package tests_test

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemhttp"
)

func TestValueMayBeEmptyOnlyIfItSometimesIs(t *testing.T) {
	t.Parallel()
	type (
		line   struct{ SKU, Note string }
		charge struct {
			ID, Coupon, Memo string
			Cents            int
			Captured         bool
			Card             *card
			Lines            []line
		}
	)
	others := []charge{
		{ID: "ch_1", Memo: "m", Cents: 900, Captured: true, Lines: []line{{"a", "gift"}, {"b", ""}}},
		{ID: "ch_2", Coupon: "c", Cents: 900, Captured: true, Card: &card{"4242"}, Lines: []line{{"a", "gift"}}},
	}
	honest := `{"ID":"ch_7","Coupon":"","Memo":"","Cents":5,"Captured":false,"Card":{"Last4":"1"},"Lines":[{"SKU":"x","Note":""},{"SKU":"y","Note":""}]}`
	with := func(old, changed string) string { return strings.Replace(honest, old, changed, 1) }
	for _, c := range []codec.Codec{codec.MessagePack(), codec.JSON()} {
		wantVerdicts(t, unknownAmong(t, others, idem.WithCodec(c)), map[string]string{
			honest:                         "",
			with(`"ch_7"`, `""`):           "field ID is empty",
			with(`"ch_7"`, `" "`):          "field ID is empty",
			with(`"ID":"ch_7"`, `"id":""`): "field id is empty",
			with(`5`, `0`):                 "field Cents is empty",
			with(`"1"`, `""`):              "field Card.Last4 is empty",
			with(`"y"`, `""`):              "field Lines[1].SKU is empty",
		})
	}

	type transfer struct{ TransferID, Bank string }
	testenv.WantMessage(t, reviewStepBeside(t, transfer{"tr_1", "a"}, `{"transfer_id":"","bank":"b"}`), "field transfer_id is empty")
}

func TestRepeatedFieldIsRefusedDespiteAnOverride(t *testing.T) {
	t.Parallel()
	ofCall := unknownAmong(t, []fullReceipt{{ID: "ch_1", Cents: 900}})
	ofRequest := unknownAmong(t, []idemhttp.Response{{Status: http.StatusCreated, Body: []byte(`{"ID":"ch_1"}`)}})
	for _, text := range []string{
		`{"ID":"x","Cents":700,"Cents":7}`,
		`{"ID":"x","Cents":700,"\u0043ents":7}`,
		`{"ID":"x","Cents":700,"cents":7}`,
		`{"ID":"x","Cents":700,"Centſ":7}`,
		`{"ID":"x","Cents":7,"Card":{"Last4":"1","Last4":"2"}}`,
		`{"ID":"x","Cents":7,"Lines":[{"Last4":"1"},{"Last4":"1","LAST4":"2"}]}`,
	} {
		result, resultErr := admin.FoundSuccess([]byte(text))
		if resultErr == nil {
			resultErr = ofCall(result.Unchecked())
		}
		response, responseErr := admin.FoundResponse(http.StatusCreated, nil, []byte(text))
		if responseErr == nil {
			responseErr = ofRequest(response.Unchecked())
		}
		_, stepErr := admin.FoundStepSuccess("pay", []byte(text))
		if stepErr == nil {
			stepErr = reviewStepBeside(t, card{"1"}, text)
		}

		for kind, err := range map[string]error{"result": resultErr, "response": responseErr, "step": stepErr} {
			if !errors.Is(err, admin.ErrRepeatedField) {
				t.Errorf("%s %s: got %v, want a refusal", kind, text, err)
			}
		}
	}
	wantVerdicts(t, unknownAmong(t, []map[string]int{{"a": 1, "A": 2}}), map[string]string{`{"a":3,"A":4}`: ""})
}

func TestResponseMustResembleTheRoutesOthers(t *testing.T) {
	t.Parallel()
	respond := func(status int, body string) idemhttp.Response {
		return idemhttp.Response{Status: status, Body: []byte(body)}
	}
	usual := []idemhttp.Response{respond(201, `{"payment":1,"fee":2,"refund":null}`+"\n"), respond(402, `{"error":"declined"}`)}
	located := []idemhttp.Response{{Status: http.StatusCreated, Header: http.Header{"Location": {"/payments/1"}}}}

	for _, c := range []struct {
		others               []idemhttp.Response
		status               int
		header, body, reason string
	}{
		{others: usual, status: 201, body: `{"payment":7,"fee":2.5,"refund":{"id":3}}`},
		{others: usual, status: 402, body: `{"error":"expired"}`},
		{others: usual, status: 409, body: "sold out"},
		{others: usual, status: 201, reason: "body is empty"},
		{others: usual, status: 204, reason: "body is empty"},
		{others: usual, status: 402, reason: "body is empty"},
		{others: usual, status: 201, body: "paid", reason: "isn't JSON"},
		{others: usual, status: 201, body: `{"paymnet":7,"fee":2}`, reason: `unexpected field "paymnet"`},
		{others: usual, status: 200, body: `{"Payment":7,"fee":2}`, reason: `unexpected field "Payment"`},
		{others: usual, status: 201, body: `{"payment":0,"fee":2}`, reason: "field payment is empty"},
		{others: usual, status: 201, body: `{"error":"declined"}`, reason: `unexpected field "error"`},
		{others: usual[1:], status: 201, body: `{"payment":7}`},
		{others: usual[1:], status: 201, body: `{"payment":0}`, reason: "without any data"},
		{others: usual[1:], status: 201, reason: "without any data"},
		{others: usual[1:], status: 204},
		{others: located, status: 201, header: "Location: /payments/7"},
		{others: located, status: 201, reason: "Location"},
		{others: []idemhttp.Response{respond(200, "payment 1")}, status: 200, body: "payment 7"},
		{others: []idemhttp.Response{respond(200, "")}, status: 200},
	} {
		for _, format := range []codec.Codec{codec.MessagePack(), codec.JSON()} {
			check := unknownAmong(t, c.others, idem.WithCodec(format))
			f, err := admin.FoundResponse(c.status, []string{c.header}, []byte(c.body))
			testenv.Must(t, err)
			testenv.Must(t, check(f.Unchecked()))
			if err := check(f); (err == nil) != (c.reason == "") || err != nil && (!errors.Is(err, admin.ErrDoubtful) || !strings.Contains(err.Error(), c.reason)) {
				t.Errorf("%d %s: got %v, want the doubt %q", c.status, c.body, err, c.reason)
			}
		}
	}
	wantVerdicts(t, unknownAmong(t, usual), map[string]string{`{"Status":201}`: "body is empty"})
}
