package identity

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/idem-go/idem/internal/value/shape"
)

// CheckType finds the faults that a request's type shows without a value. It returns an error if t
// lacks a selected field or can't be encoded, and otherwise the exported fields that [Fingerprint]
// would never see, marked as set.
func CheckType(t reflect.Type, fields ...string) ([]UnseenPart, error) {
	if err := checkTags(shape.Deref(t), shape.Deref(t).String()); err != nil {
		return nil, err
	}

	s := typeSearch{seen: map[reflect.Type]bool{}}
	if len(fields) == 0 {
		s.visit(t, shape.Deref(t).String())
	}
	for _, field := range fields {
		certain, err := checkFieldExists(t, field)
		if err != nil {
			return nil, err
		}
		if certain {
			s.visitSelected(t, field)
		}
	}
	return s.unseen, nil
}

// checkTags refuses a tag that encoding/json rejects. It skips the parts that a request can omit, because
// requests without them work.
func checkTags(t reflect.Type, path string) error {
	if t.Kind() != reflect.Struct || shape.JSONMethod(t, true) != "" {
		return nil
	}
	for _, m := range currentNames.fieldsOf(t) {
		if !m.inJSON() || m.viaEmbeddedPointer {
			continue
		}
		if shape.ReadJSONTag(m.StructField).Err != nil {
			return fmt.Errorf("cannot fingerprint %s.%s; remove the format option from its json tag, because encoding/json rejects it", path, m.Name)
		}
		if strings.Contains(m.Tag.Get("json"), "omitzero") {
			continue
		}
		if err := checkTags(m.Type, path+"."+m.Name); err != nil {
			return err
		}
	}
	return nil
}

type typeSearch struct {
	seen   map[reflect.Type]bool
	unseen []UnseenPart
}

func (s *typeSearch) visitSelected(t reflect.Type, field string) {
	path := []string{shape.Deref(t).String()}
	for name := range strings.SplitSeq(field, ".") {
		m := currentNames.findField(shape.Deref(t), name)
		t = m.Type
		path = append(path, m.Name)
	}
	s.visit(t, strings.Join(path, "."))
}

func (s *typeSearch) visit(t reflect.Type, path string) {
	if s.seen[t] || shape.NoData(t) {
		return
	}
	s.seen[t] = true

	if method := shape.JSONMethod(t, true); method != "" {
		// Otherwise, the method depends on where the value is, or the corrector adds the other fields.
		if method == shape.JSONMethod(t, false) && !inheritsMarshalMethod(t, false) && !inheritsMarshalMethod(t, true) {
			s.addFieldsBeside(t, method, path)
		}
		return
	}
	switch t.Kind() { //nolint:exhaustive // other kinds contain no types
	case reflect.Pointer:
		s.visit(t.Elem(), path)
	case reflect.Slice, reflect.Array:
		s.visit(t.Elem(), path+"[]")
	case reflect.Map:
		s.addFieldsBeside(shape.Deref(t.Key()), shape.TextMethod(t.Key()), path+keyPunctuation)
		s.visit(t.Elem(), path+"[]")
	case reflect.Struct:
		for _, m := range currentNames.fieldsOf(t) {
			if m.inJSON() || m.holdsMembers {
				s.visit(m.Type, path+"."+m.Name)
			}
		}
	}
}

func (s *typeSearch) addFieldsBeside(t reflect.Type, method, path string) {
	provider, isInherited := shape.Provider(t, method)
	if !isInherited {
		return
	}
	for _, f := range shape.FieldsBeside(t, provider) {
		if f.IsExported() && !f.Anonymous {
			s.unseen = append(s.unseen, UnseenPart{Text: inheritedMethodText(path+"."+f.Name, t, method), In: t, IsSet: true})
		}
	}
	s.addFieldsBeside(shape.Deref(provider.Type), method, path+"."+provider.Name)
}
