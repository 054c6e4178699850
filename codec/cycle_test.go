package codec_test

import (
	"testing"

	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/internal/testenv"
)

func TestErrorForAPointerToAParentNamesTheTagsThatFixIt(t *testing.T) {
	t.Parallel()
	type untagged struct {
		Parent   *untagged `json:"-"`
		Children []untagged
	}
	before := new(untagged)
	before.Children = []untagged{{Parent: before}}
	testenv.WantMessage(t, testenv.ErrorOf(codec.MessagePack().Append(nil, before)), `json:"-" msgpack:"-"`)

	type tagged struct {
		Parent   *tagged `json:"-" msgpack:"-"`
		Children []tagged
	}
	after := new(tagged)
	after.Children = []tagged{{Parent: after}}
	testenv.Must(t, testenv.ErrorOf(codec.MessagePack().Append(nil, after)))
}
