package codec_test

import (
	"encoding/binary"
	"math"
	"reflect"
	"slices"
	"sort"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/internal/testenv"
)

func TestEachLengthHasTheShortestHeaderInTheSpecification(t *testing.T) {
	t.Parallel()
	for n, header := range map[int]struct{ text, bytes, list, entries string }{
		0:     {"\xa0", "\xc4\x00", "\x90", "\x80"},
		15:    {"\xaf", "\xc4\x0f", "\x9f", "\x8f"},
		16:    {"\xb0", "\xc4\x10", "\xdc\x00\x10", "\xde\x00\x10"},
		31:    {"\xbf", "\xc4\x1f", "\xdc\x00\x1f", "\xde\x00\x1f"},
		32:    {"\xd9\x20", "\xc4\x20", "\xdc\x00\x20", "\xde\x00\x20"},
		255:   {"\xd9\xff", "\xc4\xff", "\xdc\x00\xff", "\xde\x00\xff"},
		256:   {"\xda\x01\x00", "\xc5\x01\x00", "\xdc\x01\x00", "\xde\x01\x00"},
		65535: {"\xda\xff\xff", "\xc5\xff\xff", "\xdc\xff\xff", "\xde\xff\xff"},
		65536: {"\xdb\x00\x01\x00\x00", "\xc6\x00\x01\x00\x00", "\xdd\x00\x01\x00\x00", "\xdf\x00\x01\x00\x00"},
	} {
		content := strings.Repeat("a", n)
		for _, row := range []storedValue{
			{content, header.text + content},
			{[]byte(content), header.bytes + content},
			{[]rune(content), header.list + content},
			{selfCoded[[]rune]{[]rune(content)}, header.list + content},
			{slices.Repeat([]any{int('a')}, n), header.list + content},
		} {
			row.wantWritten(t)
			row.wantRead(t)
		}

		// A map's entries are stored in any order.
		entries := make(map[int]bool, n)
		for i := range n {
			entries[i] = true
		}
		stored, err := store(entries)
		if err != nil || !strings.HasPrefix(stored, header.entries) {
			t.Errorf("%d entries: got %+.5q and %v, want %+q", n, stored, err, header.entries)
		}
		storedValue{entries, stored}.wantRead(t)
	}
}

func TestValueMayBeNestedExactlyAThousandLevelsDeep(t *testing.T) {
	t.Parallel()
	type link struct{ V *link }
	inList := func(v any) any { return []any{v} }
	for _, row := range []struct {
		innermost storedValue
		header    string
		wrap      func(any) any
	}{
		{storedValue{[]any{1}, "\x91\x01"}, "\x91", inList},
		{storedValue{map[string]any{"a": 1}, "\x81\xa1a\x01"}, "\x91", inList},
		{storedValue{int64(1), "\x92\xd4\x02\x09\x01"}, "\x91", inList},
		{storedValue{link{}, "\x81\xa1V\xc0"}, "\x81\xa1V", func(v any) any { return link{new(v.(link))} }},
	} {
		deepest := row.innermost
		for range 999 {
			deepest = storedValue{row.wrap(deepest.value), row.header + deepest.stored}
		}
		deepest.wantWritten(t)
		deepest.wantRead(t)

		tooDeep := storedValue{row.wrap(deepest.value), row.header + deepest.stored}
		testenv.WantMessage(t, testenv.ErrorOf(store(tooDeep.value)), "more than 1000 levels")
		tooDeep.wantUnreadable(t)
	}
}

func TestSiblingsDoNotCountAsNesting(t *testing.T) {
	t.Parallel()
	wantKept(t, codec.MessagePack(), slices.Repeat([]*pair[[]any, map[int]int]{{[]any{int64(1)}, map[int]int{}}}, 1001))
}

func TestWritingAndReadingHaveTheSameMemoryLimit(t *testing.T) {
	t.Parallel()
	wantSameMemoryLimit(t, strings.Repeat("a", 32))
	wantSameMemoryLimit(t, make([]byte, 32))
	wantSameMemoryLimit(t, make([]int64, 4))
	wantSameMemoryLimit(t, new([4]int64))
	wantSameMemoryLimit(t, map[int64]int64{1: 2})
	wantSameMemoryLimit[any](t, time.Time{})
	wantSameMemoryLimit(t, Fee{cents: 5})
}

// wantSameMemoryLimit stores as much padding as possible before last, so that last is what reaches
// the limit.
func wantSameMemoryLimit[T any](t *testing.T, last T) {
	t.Helper()
	type padding = omitEmpty[[40]byte]
	storedLast, err := codec.MessagePack().Append(nil, &last)
	testenv.Must(t, err)
	padded := func(n int) storedValue {
		list := string(binary.BigEndian.AppendUint16([]byte{0xdc}, uint16(n))) + strings.Repeat("\x80", n)
		return storedValue{pair[[]padding, T]{make([]padding, n), last}, "\x82\xa1A" + list + "\xa1B" + string(storedLast)}
	}

	firstRefused := sort.Search(5000, func(n int) bool { return testenv.ErrorOf(store(padded(n).value)) != nil })
	padded(firstRefused - 1).wantRead(t)
	// Writing is a few bytes stricter for a type with JSON methods.
	padded(firstRefused + 1).wantUnreadable(t)
}

func TestEmptyContainersInInterfacesKeepTheirMemoryLimit(t *testing.T) {
	t.Parallel()
	// Each container's stored byte pays for the container, but not for the interface around it.
	// Those interfaces must fit into the fixed allowance, plus what the list's three-byte header
	// adds.
	const allowance = 32<<10 + 3*32
	most := allowance / int(reflect.TypeFor[any]().Size())
	for _, empty := range []any{[]any{}, map[string]any{}} {
		wantKept(t, codec.MessagePack(), slices.Repeat([]any{empty}, most))
		_, err := store(slices.Repeat([]any{empty}, most+1))
		testenv.WantMessage(t, err, "too much memory")
	}
}

func TestLengthThatNoHeaderCanHoldIsRefused(t *testing.T) {
	t.Parallel()
	length := int64(1 << 32)
	if length > math.MaxInt {
		t.Skip("no slice is that long on a 32-bit platform")
	}
	// These elements take no memory, and encoding the first one would fail with another error.
	_, err := store(make([]binaryOnly, length))
	testenv.WantMessage(t, err, "4 GiB or more")
}
