// Command check applies the rule that its argument names to the generated types in types.go.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os"
	"reflect"
	"slices"
	"strconv"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/driver"
	idemmemory "github.com/idem-go/idem/drivers/memory"
	"github.com/idem-go/idem/internal/format/outcome"
	"github.com/idem-go/idem/internal/value/shape"
)

// tally counts how each check ended, so that a rule can't hold only because everything is refused.
type tally struct{ accepted, refused int }

func main() {
	slog.SetDefault(slog.New(slog.DiscardHandler))
	check := map[string]func(sample, *tally) error{"fingerprints": checkFingerprints, "copies": checkCopies}[os.Args[1]]

	const maxReports = 10
	var counts tally
	failures := 0
	for _, s := range samples {
		if err := check(s, &counts); err != nil {
			if failures++; failures <= maxReports {
				fmt.Printf("%s%v\n\n", s.source, err)
			}
		}
	}
	fmt.Printf("%d of %d types failed; %d values were accepted, and %d refused", failures, len(samples), counts.accepted, counts.refused)
	if failures > 0 || counts.accepted < counts.refused/10 {
		os.Exit(1)
	}
}

func checkFingerprints(s sample, counts *tally) error {
	if s.isMasked { // only what a type's own method writes is compared
		return nil
	}
	store, err := idemmemory.New()
	if err != nil {
		return err
	}
	op, err := idem.New("payments", store, idem.AtLeastOnce)
	if err != nil {
		return err
	}

	for i, pair := range requestPairs(s) {
		send := func(request any) error {
			return idem.Do(context.Background(), "key-"+strconv.Itoa(i), func(context.Context) error { return nil },
				idem.On(op), idem.WithFingerprint(request, pair.fields...))
		}
		err := send(pair.first)
		if err == nil {
			if err := send(pair.first); err != nil {
				return fmt.Errorf("a retry of %q got %w, want its result", leavesOf(pair.first), err)
			}
			err = send(pair.second)
		}

		switch {
		case errors.Is(err, idem.ErrMismatch):
			counts.accepted++
		case errors.Is(err, idem.ErrConfig) && !pair.isOrdinary:
			counts.refused++
		default:
			return fmt.Errorf("a %T with the leaves %q got %v after one with %q, want ErrMismatch (fields %q)",
				pair.second, leavesOf(pair.second), err, leavesOf(pair.first), pair.fields)
		}
	}
	return nil
}

func isUnsupportedByJSON(err error) bool {
	_, isType := errors.AsType[*json.UnsupportedTypeError](err)
	_, isValue := errors.AsType[*json.UnsupportedValueError](err)
	return isType || isValue
}

func containsInterface(t reflect.Type) bool {
	return shape.Contains(t, func(t reflect.Type) bool { return t.Kind() == reflect.Interface }, shape.NoData)
}

// checkCopies stores values in the way that results and the inputs of jobs are stored.
func checkCopies(s sample, counts *tally) error {
	format := outcome.Format{MaxResult: math.MaxInt}
	known, err := outcome.NewType(codec.JSON(), s.typ, "result")
	if err != nil {
		counts.refused++
		return nil
	}

	for _, values := range variants(s.typ) {
		original := values[1].Interface()
		_, _, loss, err := format.ResultAndLoss(driver.Key{}, known, original)
		switch {
		case isUnsupportedByJSON(err) && !containsInterface(s.typ):
			return fmt.Errorf("the type was accepted, but no value of it can be stored: %w", err)
		case err != nil || loss.Path != "":
			counts.refused++
			continue
		}

		counts.accepted++
		decoded := reflect.New(s.typ).Interface()
		data, err := codec.JSON().Append(nil, original)
		if err == nil {
			err = codec.JSON().Decode(data, decoded)
		}
		if err != nil || !slices.Equal(leavesOf(decoded), leavesOf(original)) {
			return fmt.Errorf("the copy has the leaves %q and the error %v, want %q", leavesOf(decoded), err, leavesOf(original))
		}
	}
	return nil
}
