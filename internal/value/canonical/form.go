package canonical

import "strings"

// Form is the canonical form of one value. It must come from [Append] or [AppendTree], because it's
// read without any checks.
//
// A value's form doesn't depend on what surrounds it, so a document can be edited without decoding
// the parts that stay the same.
type Form string

// Null is the form of JSON's null.
const Null Form = "null"

// Open decodes the given number of outer levels of a [Form]'s objects and arrays. Every string that
// it reaches is decoded too, while other values remain Forms. If tree isn't a Form, Open returns it
// unchanged.
func Open(tree Tree, levels int) Tree {
	if form, ok := tree.(Form); ok {
		tree, _ = form.cutValue(levels)
	}
	return tree
}

// cutValue returns the value at the start of f, and what follows it.
func (f Form) cutValue(levels int) (value Tree, rest Form) {
	switch {
	case f[0] == '"':
		return f.cutString()
	case f[0] == '{' && levels > 0:
		return f.cutObject(levels)
	case f[0] == '[' && levels > 0:
		return f.cutArray(levels)
	}
	length, _ := f.measureValue()
	return f[:length], f[length:]
}

func (f Form) cutObject(levels int) (object map[string]Tree, rest Form) {
	object = map[string]Tree{}
	rest = f.skip("{")
	for rest[0] != '}' {
		name, afterName := rest.cutString()
		value, afterValue := afterName.skip(":").cutValue(levels - 1)
		object[name] = value
		rest = afterValue.skip(",")
	}
	return object, rest.skip("}")
}

func (f Form) cutArray(levels int) (array []Tree, rest Form) {
	rest = f.skip("[")
	for rest[0] != ']' {
		element, afterElement := rest.cutValue(levels - 1)
		array = append(array, element)
		rest = afterElement.skip(",")
	}
	return array, rest.skip("]")
}

func (f Form) cutString() (text string, rest Form) {
	start, end := textBounds(f, 0)
	return string(f[start:end]), f[end:].skip(`"`)
}

// textBounds locates the text of the string at position i, such as ann in "3:ann".
func textBounds[T Form | []byte](f T, i int) (start, end int) {
	length := 0
	for i++; f[i] != ':'; i++ {
		length = 10*length + int(f[i]-'0')
	}
	start = i + 1
	return start, start + length
}

// measureValue returns the length of the value at the start of f, and how deeply it nests.
func (f Form) measureValue() (length, depth int) {
	open := 0
	for i := 0; i < len(f); i++ {
		switch f[i] {
		case '"':
			_, i = textBounds(f, i)
		case '{', '[':
			open++
			depth = max(depth, open)
		case '}', ']':
			if open == 0 {
				return i, depth
			}
			open--
		case ',':
			if open == 0 {
				return i, depth
			}
		}
	}
	return len(f), depth
}

// skip returns f without the punctuation, if it starts with it.
func (f Form) skip(punctuation string) Form { return Form(strings.TrimPrefix(string(f), punctuation)) }
