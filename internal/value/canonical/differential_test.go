package canonical_test

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/value/canonical"
)

// documentMaker writes random JSON, which is rarely invalid or ambiguous.
type documentMaker struct {
	*rand.Rand

	doc []byte
}

func (m *documentMaker) write(choices ...string) {
	m.doc = append(m.doc, choices[m.IntN(len(choices))]...)
}

func (m *documentMaker) space() { m.write("", "", "", "", " ", "\n\t", "\r\n ") }

func (m *documentMaker) text(suffix string) {
	m.write(`"`)
	for range m.IntN(4) {
		m.write("a", "b", "ab", "Z", "é", "😀", "\x7f", " ", "!", "#", "]", "{[,:", `\"`, `\\`, `\/`, `\b\f\n\r\t`, `\u0061`, `\u00E9`, `\u0000`, `\ud83d\ude00`,
			strings.Repeat("x", m.IntN(20)), strings.Repeat("y", m.IntN(300)))
	}
	m.write(suffix + `"`)
}

func (m *documentMaker) value(levels int) {
	m.space()
	switch kind := m.IntN(8); {
	case kind < 4 && levels > 0:
		m.container(kind > 0, levels-1)
	case kind%4 == 0:
		m.write("true", "false", "null")
	case kind%4 == 1:
		m.text("")
	default:
		m.write("", "", "-")
		m.write("0", "1", "10", "1200", "907", "1000000000000", strconv.FormatUint(m.Uint64(), 10))
		m.write("", "", ".0", ".5", ".050", ".99", ".000", ".0000000000123")
		m.write("", "", "", "", "e0", "E+2", "e-07", "e123")
	}
	m.space()
}

func (m *documentMaker) container(isObject bool, levels int) {
	brackets := map[bool]string{false: "[]", true: "{}"}[isObject]
	m.write(brackets[:1])
	m.space()
	for i := range m.IntN([]int{3, 3, 3, 5, 5, 5, 10, 24}[m.IntN(8)]) {
		if i > 0 {
			m.write(",")
		}
		if isObject {
			m.space()
			m.text(strings.Repeat(strconv.Itoa(m.IntN(1000)), min(i, 1)))
			m.space()
			m.write(":")
		}
		m.value(levels)
	}
	m.write(brackets[1:])
}

// damaged returns the document with a few bytes replaced, inserted, or removed.
func (m *documentMaker) damaged() []byte {
	parts := []string{"", `"`, `\`, `\u`, `\ud800`, `\udc00`, ",", ":", "{", "}", "[", "]", "0", "-", "+", ".", "e", "E9999999999", string([]byte{byte(m.IntN(256))})}
	at := m.IntN(len(m.doc))
	end := []int{at, at, at + 1, at + 1, len(m.doc)}[m.IntN(5)]
	return slices.Concat(m.doc[:at], []byte(parts[m.IntN(len(parts))]), m.doc[end:])
}

func wantReleasedForm(t *testing.T, doc []byte) (hasForm bool) {
	t.Helper()
	want, wantErr := releasedAppend([]byte("prefix"), doc)
	got, err := canonical.Append([]byte("prefix"), doc)
	if !bytes.Equal(got, want) || (err == nil) != (wantErr == nil) {
		t.Fatalf("%q:\n got %q and %v\nwant %q and %v", doc, got, err, want, wantErr)
	}
	return err == nil
}

func TestEveryDocumentKeepsTheFormThatReleasesStored(t *testing.T) {
	t.Parallel()
	documents, withForm := testenv.Size(2000, 100_000), 0
	for seed := range documents {
		m := documentMaker{Rand: rand.New(rand.NewPCG(uint64(seed), 0))}
		m.value(seed % 5)
		if wantReleasedForm(t, m.doc) {
			withForm++
		}
		for range 4 {
			wantReleasedForm(t, m.damaged())
		}
	}
	if withForm < documents*3/4 {
		t.Errorf("only %d of %d documents had a form, want most", withForm, documents)
	}
}

func TestDeepDocumentsKeepTheFormThatReleasesStored(t *testing.T) {
	t.Parallel()
	for _, depth := range []int{999, 1000, 1001} {
		for opening, closing := range map[string]string{"[": "]", `{"b":1,"a":`: "}", `{"b":`: `,"a":1}`, `{"a":`: `,"b":1}`} {
			wantReleasedForm(t, []byte(strings.Repeat(opening, depth)+"0"+strings.Repeat(closing, depth)))
		}
	}
}

func FuzzFormIsTheOneThatReleasesStored(f *testing.F) {
	f.Add([]byte(`{"b":[1,-2.50,0.5e+1,"x\u00e9\n"], "a":{"d":null,"c":true}}`))
	f.Fuzz(func(t *testing.T, doc []byte) { wantReleasedForm(t, doc) })
}
