package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/transports/idemhttp"
)

// ofGuardedRecords has what releases after d3fb2c82 store differently: a 504 beside an unknown outcome,
// and a job with a slow fingerprint.
var ofGuardedRecords = map[string]scenario{"timeout response": respondingWithATimeout, "job with a password": jobWithAPassword}

func respondingWithATimeout(ctx context.Context, p *play) string {
	protect := value(idemhttp.New(p.operation(idem.AtMostOnce), idemhttp.WithoutPrincipal()))
	answer := p.post(ctx, protect(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusGatewayTimeout)
		value(io.WriteString(w, value(p.charge(r.Context()))))
	})), "/charges", jsonType, jsonBody)
	if strings.Contains(answer, "outcome_unknown") { // the rest of the problem's text may change
		return "409 outcome_unknown"
	}
	return answer
}

func jobWithAPassword(ctx context.Context, p *play) string {
	type account struct{ Email, Password string }
	op := p.operation(idem.AtLeastOnce)
	signUp := value(idem.Later(op, "sign up", idem.KeyOf(func(a account) string { return a.Email }), func(ctx context.Context, _ account) error {
		_, err := p.charge(ctx)
		return err
	}, idem.WithInputFingerprint()))

	same := signUp(ctx, account{"ann", "correct horse"})
	check(op.Drain(ctx))
	other := signUp(ctx, account{"ann", "wrong horse"})
	return fmt.Sprintf("%v; another job is a mismatch: %t", same, errors.Is(other, idem.ErrMismatch))
}
