package admin

import (
	"strings"
	"testing"
)

func TestMessagePackIsShownOnlyIfItIsOneValueWithAtMostOneTypeTag(t *testing.T) {
	t.Parallel()
	tag := string(typeTagPrefix) + "\xff" // of a type that only a later release knows
	for data, want := range map[string]string{tag + "\x05": "5", tag + tag + "\x05": "", tag: "", "\x05\x05": ""} {
		if got, _, err := fromMessagePack([]byte(data)); string(got) != want || (err != nil) != (want == "") {
			t.Errorf("%x: got %s and %v, want %q, or an error if that's empty", data, got, err, want)
		}
	}
}

func TestMapsNestedAsKeysDoNotGrowWithoutLimit(t *testing.T) {
	t.Parallel()
	for depth, shown := range map[int]bool{2: true, 20: false} {
		data := strings.Repeat("\x81", depth) + "\xa1a" + strings.Repeat("\x01", depth)
		if text, _, err := fromMessagePack([]byte(data)); (err == nil) != shown {
			t.Errorf("depth %d: %d bytes became %d, with the error %v", depth, len(data), len(text), err)
		}
	}
}
