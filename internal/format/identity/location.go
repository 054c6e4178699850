package identity

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/idem-go/idem/internal/value/shape"
)

// valueLocation describes a value's position within a request.
type valueLocation struct {
	path           *valuePath
	addressable    bool // the value is addressable, so encoding/json used its pointer-receiver methods
	behindPointer  bool // a pointer refers to the value
	isUnderMethod  bool // a marshal method wrote the JSON around the value, so the JSON may have any shape
	depth          int  // how many values surround it
	unencodedDepth int  // how many of the surrounding values JSON does not see
}

func rootLocation(request reflect.Type) valueLocation {
	return valueLocation{path: typePath(request)}
}

func typePath(t reflect.Type) *valuePath { return &valuePath{name: shape.Deref(t).String()} }

// isRecursive reports whether a struct contains its own type, or an interface with methods that it
// implements.
var isRecursive = shape.Cached(func(t reflect.Type) bool {
	leadsBack := func(part reflect.Type) bool {
		return part == t || part.Kind() == reflect.Interface && part.NumMethod() > 0 && reflect.PointerTo(t).Implements(part)
	}
	return slices.ContainsFunc(shape.DataFields(t), func(f reflect.StructField) bool {
		return f.Tag.Get("json") != "-" && shape.Contains(f.Type, leadsBack, shape.NoData)
	})
})

// maxPathDepth is the depth at which paths stop growing, even in a tree that [isRecursive] can't
// recognize because its branches are lists or have the type any.
const maxPathDepth = 6

func (p valueLocation) field(name string, addressable bool) valueLocation {
	return p.child(&valuePath{parent: p.path, punctuation: ".", name: name}, addressable)
}

// restartedInTree returns p, the location of a field of the given struct type, with a path that
// begins at that type if the struct may be a node in a tree. For example, Rule.Left.Right.Left
// becomes Rule.Left. Otherwise, every node would have a path of its own, and an operation would log
// and remember a notice for each.
func (p valueLocation) restartedInTree(structType reflect.Type) valueLocation {
	if p.depth > maxPathDepth || isRecursive(structType) {
		p.path = &valuePath{parent: typePath(structType), punctuation: p.path.punctuation, name: p.path.name}
	}
	return p
}

func (p valueLocation) element(addressable bool) valueLocation {
	// Nested lists have no struct at which the path could restart, so the deep ones share a path.
	if p.depth >= maxPathDepth && p.path.punctuation == "[]" {
		return p.child(p.path, addressable)
	}
	return p.child(&valuePath{parent: p.path, punctuation: "[]"}, addressable)
}

func (p valueLocation) child(path *valuePath, addressable bool) valueLocation {
	return valueLocation{path: path, addressable: addressable, isUnderMethod: p.isUnderMethod, depth: p.depth + 1, unencodedDepth: p.unencodedDepth}
}

func (p valueLocation) cannotCompareError(why error) error {
	return fmt.Errorf("cannot fingerprint %s: %w; "+
		"give its type a MarshalText method, tag it `json:\"-\"`, or "+useBytesText+
		changesFingerprintsText, p.path, why)
}

// valuePath names a value in messages, as in Order.Lines[].Price, and contains no data. It's a
// linked list because building a string at every level would take time quadratic in the depth.
type valuePath struct {
	parent      *valuePath
	punctuation string
	name        string
	text        string // the result of String, kept because every element of a list may need it for a notice
}

func (p *valuePath) String() string {
	if p.parent == nil {
		return p.name
	}
	if p.text == "" {
		p.text = p.parent.String() + p.punctuation + p.name
	}
	return p.text
}
