package canonical

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"unicode/utf8"
)

// Tree is a value that a [json.Decoder] with UseNumber returns, except that any part of it may be a
// [Form].
type Tree = any

// AppendTree appends a tree's canonical form to dst. Like [Append], it rejects invalid UTF-8,
// exponents that are out of range, and excessive nesting.
func AppendTree(dst []byte, tree Tree) ([]byte, error) {
	w := writer{dst: dst}
	if err := w.tree(tree); err != nil {
		return nil, err
	}
	// Each Form was within the limit, but an edit may have moved it deeper.
	if nestsTooDeeply(w.dst[len(dst):]) {
		return nil, errTooDeep
	}
	return w.dst, nil
}

func nestsTooDeeply(form []byte) bool {
	if countOpeningBrackets(form) <= maxDepth { // much faster than measuring
		return false
	}
	_, depth := Form(form).measureValue()
	return depth > maxDepth
}

func (w *writer) tree(tree Tree) (err error) {
	switch tree := tree.(type) {
	case Form:
		w.dst = append(w.dst, tree...)
	case nil:
		w.dst = append(w.dst, Null...)
	case bool:
		w.dst = strconv.AppendBool(w.dst, tree)
	case json.Number:
		w.dst, err = appendNumber(w.dst, string(tree))
	case string:
		err = w.treeString(tree)
	case []Tree:
		err = w.treeArray(tree)
	case map[string]Tree:
		err = w.treeObject(tree)
	default:
		err = fmt.Errorf("%T is not a JSON value", tree)
	}
	return err
}

func (w *writer) treeString(text string) error {
	if !utf8.ValidString(text) {
		return errInvalidUTF8
	}
	w.dst = appendString(w.dst, []byte(text))
	return nil
}

func (w *writer) treeArray(array []Tree) error {
	w.dst = append(w.dst, '[')
	for i, element := range array {
		if i > 0 {
			w.dst = append(w.dst, ',')
		}
		if err := w.tree(element); err != nil {
			return err
		}
	}
	w.dst = append(w.dst, ']')
	return nil
}

func (w *writer) treeObject(object map[string]Tree) error {
	var few [16]string // avoids an allocation for most objects
	names := slices.AppendSeq(few[:0], maps.Keys(object))
	slices.Sort(names)

	w.dst = append(w.dst, '{')
	for i, name := range names {
		if i > 0 {
			w.dst = append(w.dst, ',')
		}
		if err := w.treeString(name); err != nil {
			return err
		}
		w.dst = append(w.dst, ':')
		if err := w.tree(object[name]); err != nil {
			return err
		}
	}
	w.dst = append(w.dst, '}')
	return nil
}
