package admin

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
)

const errEmptyBody = doubtfulError("clients would receive a success without any data, such as a payment's ID; enter the real body")

// bodyTypeName has a body compared as a map is, because a client may need each name's exact case.
const bodyTypeName = "interface {}"

// checkResponse compares an operator's response with those that the route's handler stored. It also
// returns the body to show beside it, or nil.
func (s Samples) checkResponse(entered *response) (recent *Outcome, _ error) {
	others := s.responsesLike(entered.Status)
	var bodies []sample
	for _, other := range others {
		if body := other.jsonBody(); body != nil {
			bodies = append(bodies, sample{Outcome: body})
		}
	}
	if len(bodies) > 0 {
		recent = bodies[0].Outcome
	}
	if err := checkNoCaseTwins(entered.Body, bodies); err != nil {
		return recent, err
	}

	// Many routes have the order's ID in their path, and so never have another response.
	if len(others) == 0 {
		const ok, created = 200, 201
		if (entered.Status == ok || entered.Status == created) && entered.looksUnfilled() && entered.Header.Get("Location") == "" {
			return nil, errEmptyBody
		}
		return nil, nil //nolint:nilnil // there is no body to show
	}

	var first error
	for _, other := range others {
		difference := entered.differenceFrom(other)
		if difference == nil {
			return recent, checkFilled(entered.Body, bodies, bodyTypeName)
		}
		first = cmp.Or(first, difference)
	}
	return recent, fmt.Errorf("%w, because %w", ErrUnlike, first)
}

// responsesLike returns the responses with this status. If a success has none, any other success will
// do, whereas two errors often have unrelated bodies.
func (s Samples) responsesLike(status int) []*response {
	var same, successes []*response
	for _, o := range s.all() {
		other := new(response)
		if o.Type != httpResponseTypeName || json.Unmarshal(o.Result, other) != nil || other.Omitted {
			continue
		}
		if other.Status == status {
			same = append(same, other)
		}
		if isSuccess(other.Status) {
			successes = append(successes, other)
		}
	}
	if len(same) == 0 && isSuccess(status) {
		return successes
	}
	return same
}

func isSuccess(status int) bool { return status/100 == minStatus/100 }

// recentBody returns the JSON body of the most recent success, or nil.
func (s Samples) recentBody() *Outcome {
	successes := s.responsesLike(minStatus)
	i := slices.IndexFunc(successes, func(r *response) bool { return r.jsonBody() != nil })
	if i < 0 {
		return nil
	}
	return successes[i].jsonBody()
}

// jsonBody returns nil unless the body is JSON. A handler may have written that without a Content-Type.
func (r *response) jsonBody() *Outcome {
	var compact bytes.Buffer
	if !r.claimsJSON() && !StartsLikeJSON(r.Body) || json.Compact(&compact, r.Body) != nil {
		return nil
	}
	return &Outcome{Result: compact.Bytes(), Type: bodyTypeName, IsBody: true}
}

func (r *response) hasBody() bool { return len(bytes.TrimSpace(r.Body)) > 0 }

// looksUnfilled doesn't count {}, which is all that many routes send.
func (r *response) looksUnfilled() bool {
	return !r.hasBody() || json.Valid(r.Body) && isEmptyResult(r.Body) && string(bytes.TrimSpace(r.Body)) != "{}"
}

// differenceFrom returns nil if a client that can read other can probably read r too.
func (r *response) differenceFrom(other *response) error {
	want := other.jsonBody()
	switch {
	case other.hasBody() && !r.hasBody():
		return errors.New("its body is empty")
	case !other.hasBody() && other.Header.Get("Location") != "" && r.Header.Get("Location") == "":
		return errors.New("it lacks the Location header")
	case want == nil, r.Header.Get("Content-Encoding") != "":
		return nil
	case !json.Valid(r.Body):
		return errors.New("its body isn't JSON")
	}

	if _, differences := (sample{Outcome: want}).match(r.Body, false); len(differences) > 0 {
		return differences[0]
	}
	return nil
}
