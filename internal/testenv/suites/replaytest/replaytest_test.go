package replaytest_test

import (
	"bytes"
	"encoding/gob"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/codec/aead"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/suites/replaytest"
)

// gobCodec is a codec that a user might write. It has no CheckType method.
type gobCodec struct{}

func (gobCodec) Name() string { return "gob" }

func (gobCodec) Append(dst []byte, v any) ([]byte, error) {
	buffer := bytes.NewBuffer(dst)
	err := gob.NewEncoder(buffer).Encode(v)
	return buffer.Bytes(), err
}

func (gobCodec) Decode(data []byte, v any) error {
	return gob.NewDecoder(bytes.NewReader(data)).Decode(v)
}

func with(opts ...idem.OperationOption) []idem.OperationOption { return opts }

func TestEveryReceiverSeesWhatTheFirstCallerSaw(t *testing.T) {
	t.Parallel()
	encryption, err := aead.New(aead.Key{ID: "1", Secret: bytes.Repeat([]byte{7}, 32)})
	testenv.Must(t, err)
	encrypt := idem.WithTransforms(encryption)
	formerKey := idem.WithFormerKey(func(key string, scopes []string) (string, []string) { return "old " + key, scopes })
	asJSON, asRaw, asGob := idem.WithCodec(codec.JSON()), idem.WithCodec(codec.Raw()), idem.WithCodec(gobCodec{})

	for _, setting := range []replaytest.Setting{
		{Name: "defaults"},
		{Name: "JSON", Options: with(asJSON)},
		{Name: "JSON in the call", CallOptions: []idem.Option{asJSON}},
		{Name: "raw", Options: with(asRaw), RefusesTypes: true},
		{Name: "raw in the call", CallOptions: []idem.Option{asRaw}, RefusesTypes: true, Omits: true},
		{Name: "raw and encrypted", Options: with(asRaw, encrypt), RefusesTypes: true},
		{Name: "gob", Options: with(asGob), Unchecked: true},
		{Name: "gob in the call", CallOptions: []idem.Option{asGob}, Unchecked: true},
		{Name: "encrypted", Options: with(encrypt)},
		{Name: "WithoutErrorText", Options: with(idem.WithoutErrorText()), HidesText: true},
		{Name: "WithMaxResultSize", Options: with(idem.WithMaxResultSize(600)), Omits: true},
		{Name: "WithTypeName", Options: with(idem.WithTypeName[string]("text", "string"))},
		{Name: "WithRetention", Options: with(idem.WithRetention(idem.RetainForever))},
		{Name: "WithFailureRetention", Options: with(idem.WithFailureRetention(time.Hour)), Refuses: []string{"ExactlyOnce", "StepOn"}},
		{Name: "WithTombstone", Options: with(idem.WithTombstone(time.Hour))},
		{Name: "WithLocalCache", Options: with(idem.WithLocalCache(16))},
		{Name: "WithFormerKey", Options: with(formerKey, encrypt), Refuses: []string{"Later"}},
		{Name: "WithFirstFormat", Options: with(idem.WithFirstFormat(true))},
	} {
		t.Run(setting.Name, func(t *testing.T) {
			t.Parallel()
			replaytest.Run(t, setting, replaytest.Samples()...)
		})
	}
}
