package benchmarks_test

import (
	"context"
	"strconv"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec"
	idemmemory "github.com/idem-go/idem/drivers/memory"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

type receipt struct {
	Amount int    `json:"amount"`
	ID     string `json:"id"`
}

var want = receipt{Amount: 500, ID: "ch_1"}

func charge(context.Context) (receipt, error) { return want, nil }

// keys returns a key for each iteration. The keys are created before the benchmark starts its
// timer.
func keys(b *testing.B) []string {
	b.Helper()
	all := make([]string, b.N)
	for i := range all {
		all[i] = "pay-" + strconv.Itoa(i)
	}
	b.ReportAllocs()
	b.ResetTimer()
	return all
}

// first calls the operation with a new key in each iteration.
func first(b *testing.B, op *idem.Operation, fn func(context.Context) (receipt, error)) {
	b.Helper()
	for _, key := range keys(b) {
		if _, err := idem.Execute(b.Context(), key, fn, idem.On(op)); err != nil {
			b.Fatal(err)
		}
	}
}

// replay calls the operation with the same key in each iteration.
func replay(b *testing.B, op *idem.Operation) {
	b.Helper()
	b.ReportAllocs()
	for b.Loop() {
		if got, err := idem.Execute(b.Context(), "pay-42", charge, idem.On(op)); err != nil || got != want {
			b.Fatal(got, err)
		}
	}
}

func BenchmarkCodec(b *testing.B) {
	data, err := codec.MessagePack().Append(nil, &want)
	testenv.Must(b, err)
	b.Run("encode", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			if _, err := codec.MessagePack().Append(nil, &want); err != nil {
				b.Fatal(err)
			}
		}
	})
	b.Run("decode", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			var got receipt
			if err := codec.MessagePack().Decode(data, &got); err != nil {
				b.Fatal(err)
			}
		}
	})
}

func BenchmarkMemory(b *testing.B) {
	open := func(b *testing.B, opts ...idem.OperationOption) *idem.Operation {
		b.Helper()
		store, err := idemmemory.New(idemmemory.WithMaxRecords(max(b.N, 1)))
		if err != nil {
			b.Fatal(err)
		}
		return stores.Operation(b, "payments", store, idem.AtLeastOnce, opts...)
	}
	b.Run("first", func(b *testing.B) { first(b, open(b), charge) })
	b.Run("replay", func(b *testing.B) { replay(b, open(b)) })
	b.Run("replay/local", func(b *testing.B) { replay(b, open(b, idem.WithLocalCache(100))) })
}
