package outcome

import "github.com/idem-go/idem/codec"

// Codecs are the codecs that a call writes and reads with.
type Codecs struct {
	Write codec.Codec
	Read  []codec.Codec // besides Write and the built-in ones
}

// Named returns the codec that can read an outcome with the given codec name. It always knows the
// built-in codecs, so that their results stay readable after the program switches to another.
func (cs Codecs) Named(name string) (codec.Codec, bool) {
	for _, group := range [][]codec.Codec{{cs.Write}, cs.Read, {codec.MessagePack(), codec.JSON(), codec.Raw()}} {
		for _, c := range group {
			if c.Name() == name {
				return c, true
			}
		}
	}
	return nil, false
}
