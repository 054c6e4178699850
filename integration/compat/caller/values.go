package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/idem-go/idem"
)

// ofValues has the results that the default codec stores in a form of its own, and those that can't
// be stored.
var ofValues = map[string]scenario{
	"special encodings":   specialEncodings,
	"step without result": stepWithoutResult,

	"result that lacks a field": resultThatLacksAField,
	"empty nullable string":     emptyNullableString,
}

type specialValues struct {
	Dynamic      map[string]any
	Empty, Null  sql.NullString
	IP           net.IP
	Address      netip.Addr
	PointerToNil *[]string
}

func specialEncodings(ctx context.Context, p *play) string {
	got, err := idem.Execute(ctx, p.key, func(ctx context.Context) (specialValues, error) {
		return specialValues{
			Dynamic: map[string]any{
				"receipt": value(p.charge(ctx)), "int": 5, "uint8": uint8(5), "float32": float32(0.5), "duration": time.Second,
				"strings": []string{"tea"}, "labels": map[string]string{"a": "b"},
			},
			Empty:        sql.NullString{Valid: true},
			IP:           net.IPv4(192, 0, 2, 1),
			Address:      netip.MustParseAddr("2001:db8::1"),
			PointerToNil: new([]string),
		}, nil
	}, idem.On(p.operation(idem.AtLeastOnce)))

	types := map[string]string{}
	for name, v := range got.Dynamic {
		types[name] = fmt.Sprintf("%T", v)
	}
	return fmt.Sprintf("%s; %v; pointer is set: %v", describe(got, err), types, got.PointerToNil != nil)
}

// stepWithoutResult leaves a finished step whose result was too large to store.
func stepWithoutResult(ctx context.Context, p *play) string {
	err := idem.Do(ctx, p.key, func(ctx context.Context) error {
		_, err := idem.Step(ctx, "charge", func(ctx context.Context) ([]byte, error) {
			return fmt.Appendf(nil, "%2000s", value(p.charge(ctx))), nil
		})
		if p.first {
			return context.DeadlineExceeded
		}
		return err
	}, idem.On(p.operation(idem.AtLeastOnce, idem.WithMaxResultSize(1000))))
	return fmt.Sprint("unreadable: ", errors.Is(err, idem.ErrUnreadable), ", unknown: ", errors.Is(err, idem.ErrOutcomeUnknown))
}

type quote struct {
	Receipt string
	cents   int
}

func resultThatLacksAField(ctx context.Context, p *play) string {
	got, err := idem.Execute(ctx, p.key, func(ctx context.Context) (quote, error) {
		return quote{Receipt: value(p.charge(ctx)), cents: 4000}, nil
	}, idem.On(p.operation(idem.AtLeastOnce)))
	if errors.Is(err, idem.ErrUnreadable) {
		return "unreadable"
	}
	return fmt.Sprintf("%+v, %v", got, err)
}

// nullString is like guregu's null.String, whose text methods can't tell "" from null.
type nullString struct {
	Text  string
	Valid bool
}

func (s nullString) MarshalText() ([]byte, error) { return []byte(s.Text), nil }

func (s *nullString) UnmarshalText(text []byte) error {
	*s = nullString{Text: string(text), Valid: len(text) > 0}
	return nil
}

func (s *nullString) UnmarshalJSON(data []byte) error {
	s.Valid = string(data) != "null"
	return json.Unmarshal(data, &s.Text)
}

func emptyNullableString(ctx context.Context, p *play) string {
	got, err := idem.Execute(ctx, p.key, func(ctx context.Context) (nullString, error) {
		value(p.charge(ctx))
		return nullString{Valid: true}, nil
	}, idem.On(p.operation(idem.AtLeastOnce)))
	return fmt.Sprintf("%+v, %v", got, err)
}
