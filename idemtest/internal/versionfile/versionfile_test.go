package versionfile

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

// everyField uses each field of the first format.
const everyField = `{
  "format": 1,
  "names": [
    "key 100%25, scope caf%C3%A9",
    "step charge"
  ],
  "states": [
    {"name":"crash","committed":true,"effects":[{"name":"charge","key":"k","id":"charge-1"}],` +
	`"records":[{"scope":"s","id":"7","state":"claimed","attempt":1,"format":1,"owner":" (idem.Step)","fingerprint":"%00",` +
	`"input":"%FF","outcome":"%0D%0A","commitMark":true}],` +
	`"endings":[{"by":"retry","incomplete":true,"replayed":true,"response":{"status":"failed","code":402,"text":"402 no"},` +
	`"effects":["charge"],"found":[0]},{"by":"resume","finished":[0]}]}
  ]
}
`

func readText(t *testing.T, text string) ([]*Version, error) {
	t.Helper()
	dir := t.TempDir()
	testenv.Must(t, os.WriteFile(filepath.Join(dir, "a.json"), []byte(text), 0o600))
	return ReadDir(dir)
}

func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want an error with %q", err, want)
	}
}

func TestEveryFieldSurvivesLineEndingsAndAByteOrderMark(t *testing.T) {
	t.Parallel()
	for _, text := range []string{everyField, strings.ReplaceAll(everyField, "\n", "\r\n"), "\uFEFF" + everyField} {
		versions, err := readText(t, text)
		testenv.Must(t, err)
		got, err := encode(versions[0].Names, versions[0].States)
		testenv.Must(t, err)
		if string(got) != everyField {
			t.Errorf("got\n%s\nwant\n%s", got, everyField)
		}
	}
}

func TestMacOSMetadataIsIgnored(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	testenv.Must(t, os.WriteFile(filepath.Join(dir, "a.json"), []byte(everyField), 0o600))
	testenv.Must(t, os.WriteFile(filepath.Join(dir, "._a.json"), []byte("Mac OS X"), 0o600))
	if versions, err := ReadDir(dir); err != nil || len(versions) != 1 {
		t.Errorf("got %d versions and the error %v, want 1 version", len(versions), err)
	}
}

func TestEveryByteSurvives(t *testing.T) {
	t.Parallel()
	want, err := decode([]byte(everyField))
	testenv.Must(t, err)
	for c := range 256 {
		want.States[0].Records[0].Outcome += Bytes([]byte{byte(c)})
		want.Names[0].Value += string([]byte{byte(c)})
	}

	want.Path, err = Write(t.TempDir(), want.Names, want.States)
	testenv.Must(t, err)
	got, err := readFile(want.Path)
	testenv.Must(t, err)
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestDamagedOrNewerFileIsRefused(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ old, edited, want string }{
		{everyField, `{"format":2,"states":1}`, "newer format (2); upgrade idem"},
		{everyField, `{"format":1}`, "states are missing"},
		{everyField, `[]`, "no valid format number"},
		{everyField, everyField + everyField, "line 11"},
		{`"step charge"`, "<<<<<<< HEAD", "line 5"},
		{`"step charge"`, `"step"`, "invalid name"},
		{`"found"`, `"seen"`, "seen"},
		{`"found":[0]`, `"found":[1]`, "record 1 is missing"},
		{`"claimed"`, `"held"`, "invalid record state"},
		{`"resume"`, `"hand"`, "invalid ending"},
		{`"failed"`, `""`, "invalid status"},
		{`"scope":"s",`, ``, "lacks its scope"},
		{`"charge-1"`, `""`, "no ID"},
		{`%FF`, `%F`, "escape"},
		{`{"name":"crash"`, `{"name":"empty"},{"name":"crash"`, "no endings"},
	} {
		_, err := readText(t, strings.Replace(everyField, c.old, c.edited, 1))
		wantError(t, err, c.want)
		wantError(t, err, "a.json")
	}
}

func TestTruncatedFileIsRefused(t *testing.T) {
	t.Parallel()
	for length := range len(strings.TrimSpace(everyField)) {
		_, err := decode([]byte(everyField[:length]))
		wantError(t, err, "line")
	}
}

func TestOversizedFileIsNeitherReadNorWritten(t *testing.T) {
	t.Parallel()
	padding := strings.Repeat(" ", maxSize)
	_, err := readText(t, everyField+padding)
	wantError(t, err, "larger than 16 MiB")
	_, err = Write(t.TempDir(), nil, []State{{Name: padding}})
	wantError(t, err, "larger than 16 MiB")
}

func TestDirectoryInPlaceOfAFileIsRefused(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	testenv.Must(t, os.Mkdir(filepath.Join(dir, "a.json"), 0o700))
	_, err := ReadDir(dir)
	wantError(t, err, "not a regular file")
}
