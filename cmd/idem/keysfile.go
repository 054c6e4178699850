package main

import (
	"encoding/csv"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/idem-go/idem/cmd/idem/internal/textfile"
)

// keysFile is a list of keys that an operator checked, with one on each line.
type keysFile struct {
	lines   []keyLine // the lines that aren't blank
	savedAt time.Time
}

type keyLine struct {
	number int
	text   string
}

func readKeysFile(path string) (keysFile, error) {
	contents, err := readLimitedFile(path)
	if err != nil {
		return keysFile{}, err
	}
	info, err := os.Stat(path)
	if err != nil {
		return keysFile{}, err
	}

	file := keysFile{savedAt: info.ModTime()}
	text := strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(textfile.Decode(contents)))
	for i, line := range strings.Split(text, "\n") {
		// A spreadsheet with one column saves an empty row as two quotes.
		if trimmed := strings.TrimSpace(line); trimmed != "" && trimmed != `""` {
			file.lines = append(file.lines, keyLine{number: i + 1, text: line})
		}
	}
	if len(file.lines) == 0 {
		return keysFile{}, fmt.Errorf("%s has no keys; write one on each line", path)
	}
	return file, nil
}

// readings returns the keys that the line may stand for. A key can contain spaces and quotes, but an
// editor may also have added the former, and a spreadsheet quotes any cell with a comma.
func (l keyLine) readings() []string {
	trimmed := strings.TrimSpace(l.text)
	keys := []string{l.text, trimmed}
	if cells, err := csv.NewReader(strings.NewReader(trimmed)).Read(); err == nil && len(cells) == 1 {
		keys = append(keys, cells[0])
	}
	return keys
}

// cutFence splits a line of the form "KEY fence=FENCE". It returns any other line as it is, with 0. The
// fence isn't a column of its own, because a spreadsheet would round such a long number.
func (l keyLine) cutFence() (keyLine, int64) {
	key, digits, _ := strings.CutLast(l.text, " fence=")
	fence, err := strconv.ParseInt(strings.TrimSpace(digits), 10, 64)
	if err != nil {
		return l, 0
	}
	return keyLine{number: l.number, text: key}, fence
}
