package diskmap

import (
	"bytes"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"runtime"
	"strconv"
	"strings"
	"testing"
)

// fill puts random keys in both kinds of map. A value begins with its key, and some keys repeat.
func fill(t *testing.T, seed uint64, count int) (*Map, map[string]string) {
	t.Helper()
	m, want, random := New(), map[string]string{}, rand.New(rand.NewPCG(seed, 0))
	t.Cleanup(func() {
		if err := m.Close(); err != nil {
			t.Error(err)
		}
	})
	for i := range count {
		key := strconv.Itoa(random.IntN(count))
		want[key] = key + " " + strings.Repeat("secret", random.IntN(100))
		if i%1000 == 0 {
			want[key] += strings.Repeat("larger than a chunk", 1000)
		}
		if err := m.Put(key, []byte(want[key])); err != nil {
			t.Fatal(err)
		}
	}
	return m, want
}

func TestGetReturnsTheLastValueThatWasPut(t *testing.T) {
	t.Parallel()
	for _, count := range []int{0, 1, 300, 20_000} {
		m, want := fill(t, 1, count)
		for i := range count + 1 {
			value, isPut := want[strconv.Itoa(i)]
			if got, found, err := m.Get(strconv.Itoa(i)); err != nil || found != isPut || string(got) != value {
				t.Fatalf("key %d of %d: got %.20q, %v, and %v, want %.20q", i, count, got, found, err, value)
			}
		}
		if m.Put("late", nil) == nil {
			t.Error("Put succeeded after Get")
		}
	}
}

func TestJoinPairsTheValuesOfEachKey(t *testing.T) {
	t.Parallel()
	for _, counts := range [][2]int{{0, 0}, {0, 5}, {5, 0}, {20_000, 15_000}} {
		a, wantA := fill(t, 1, counts[0])
		b, wantB := fill(t, 2, counts[1])
		gotA, gotB := map[string]string{}, map[string]string{}
		err := Join(a, b, func(a, b []byte) error {
			key, _, _ := strings.Cut(string(a)+string(b), " ")
			if gotA[key]+gotB[key] != "" {
				t.Errorf("key %s came twice", key)
			}
			if a != nil {
				gotA[key] = string(a)
			}
			if b != nil {
				gotB[key] = string(b)
			}
			return nil
		})
		if err != nil || !maps.Equal(gotA, wantA) || !maps.Equal(gotB, wantB) {
			t.Errorf("%v: got %v, and %d and %d values, want %d and %d", counts, err, len(gotA), len(gotB), len(wantA), len(wantB))
		}
	}
}

func TestFileHasNoNameAndNoPlainText(t *testing.T) {
	t.Parallel()
	m, _ := fill(t, 1, 20_000)
	stored, err := io.ReadAll(io.NewSectionReader(m.unsorted.file, 0, m.unsorted.size))
	if err != nil || len(stored) < maxInMemory || bytes.Contains(stored, []byte("secret")) {
		t.Errorf("got %v, and %d bytes that begin with %.60q", err, len(stored), stored)
	}
	if _, err := os.Stat(m.unsorted.file.Name()); err == nil && runtime.GOOS != "windows" {
		t.Error("the file would outlive a crash")
	}
}
