package owner

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"

	"github.com/idem-go/idem/driver"
)

const (
	markOpening = " (idem."
	noteOpening = markOpening + "Note "

	// maxKeyHashes keeps a note short enough to leave most of an owner to its description.
	maxKeyHashes = 3
	keyHashBytes = 3
)

// Note is what the runs of an UntilDone call, or the attempts of one of its steps, tell the next one. It's
// part of the owner, so a claim or release stores it at no cost. Earlier versions of idem drop it when they
// claim the record, so a missing note never proves anything.
type Note struct {
	// Keys are hashes of the provider keys that a step asked for, or that a call asked for outside its
	// steps; see [HashKey].
	Keys        []string
	HasMoreKeys bool // some didn't fit

	// HasLookup means that a step's first attempt had a lookup, or that one of a call's runs left such a
	// step interrupted.
	HasLookup bool

	// IsMixed means that a later attempt of that step had no lookup, so a search may miss its request.
	IsMixed bool

	// MayHaveSent means that a run may have sent a request outside of steps. For a call, that's a run that
	// left neither a step nor a note, and for a step with a lookup, any run before its first attempt.
	MayHaveSent bool

	// These describe only a call.
	CoversAllRuns bool // the note accounts for every run; only a release can store that, because a run may crash
	HasOpenStep   bool // a step without a lookup may have been interrupted
}

// noteLetters stand for the result of [Note.flags]. They're stored, so only ever append to them.
const noteLetters = "klmaos"

func (n *Note) flags() [len(noteLetters)]*bool {
	return [...]*bool{&n.HasMoreKeys, &n.HasLookup, &n.IsMixed, &n.CoversAllRuns, &n.HasOpenStep, &n.MayHaveSent}
}

// HashKey returns the form in which a [Note] holds a provider's key.
func HashKey(key string) string {
	sum := sha256.Sum256([]byte(key))
	return hex.EncodeToString(sum[:keyHashBytes])
}

// AddKey adds a result of [HashKey]. It doesn't affect copies of the note.
func (n *Note) AddKey(hash string) {
	switch {
	case slices.Contains(n.Keys, hash):
	case len(n.Keys) == maxKeyHashes:
		n.HasMoreKeys = true
	default:
		n.Keys = append(slices.Clip(n.Keys), hash)
	}
}

// IsZero reports whether the note says nothing.
func (n *Note) IsZero() bool { return n.letters() == "" && len(n.Keys) == 0 }

func (n *Note) letters() string {
	var letters []byte
	for i, isSet := range n.flags() {
		if *isSet {
			letters = append(letters, noteLetters[i])
		}
	}
	return string(letters)
}

// WithNote adds a note to an owner that has none, ahead of its other marks. The note looks like
// " (idem.Note ao:1f0c9e,77b2d4)".
func WithNote(owner string, n Note) string {
	if n.IsZero() || owner == "" {
		return owner
	}
	note := noteOpening + n.letters() + ":" + strings.Join(n.Keys, ",") + ")"
	// The real marks always leave room for a note, unlike a description that imitates one.
	earliest := min(max(len(owner)+len(note)-driver.MaxOwner, 0), len(owner))
	rest, _, _ := strings.Cut(owner[earliest:], markOpening)
	description := owner[:earliest+len(rest)]
	return fit(description, note+owner[len(description):])
}

// NoteOf returns the note that [WithNote] added, or the zero Note. It ignores letters that it doesn't know.
func NoteOf(owner string) (n Note) {
	_, mark, _ := cutMark(owner, noteOpening)
	letters, keys, _ := strings.Cut(strings.TrimSuffix(strings.TrimPrefix(mark, noteOpening), ")"), ":")
	for i, isSet := range n.flags() {
		*isSet = strings.Contains(letters, noteLetters[i:i+1])
	}
	for hash := range strings.SplitSeq(keys, ",") {
		if len(hash) == hex.EncodedLen(keyHashBytes) {
			n.AddKey(hash)
		}
	}
	return n
}
