package codec

import (
	"bytes"
	"errors"
	"reflect"
	"strconv"
	"sync"
)

// list encodes and decodes slices and arrays.
type list struct {
	elem func() *plan
	size int // of an element in memory, in bytes
}

func (l list) write(e *encoder, v reflect.Value) error {
	if v.Kind() == reflect.Slice {
		if v.IsNil() {
			e.out = append(e.out, formNil)
			return nil
		}
		e.cost += v.Len() * l.size
	}
	if err := e.length(v.Len(), ofList); err != nil {
		return err
	}
	if err := e.enter(); err != nil {
		return err
	}
	elem := l.elem()
	for i := range v.Len() {
		if err := elem.write(e, v.Index(i)); err != nil {
			return within("[]", err)
		}
	}
	e.depth--
	return nil
}

func (l list) read(d *decoder, v reflect.Value) error {
	if v.Kind() == reflect.Slice && d.isNil() {
		return nil
	}
	n, ok := d.length(inList)
	switch {
	case !ok:
		return d.mismatch(v)
	case v.Kind() == reflect.Array && n != v.Len():
		return mismatch("a list of length "+strconv.Itoa(n), v.Type())
	case v.Kind() == reflect.Slice:
		if err := d.take(n, l.size); err != nil {
			return err
		}
		if n == 0 {
			v.Set(reflect.MakeSlice(v.Type(), 0, 0)) // an empty slice, not a nil one
			return nil
		}
		v.Grow(n)
		v.SetLen(n)
	}
	elem := l.elem()
	for i := range n {
		if err := elem.read(d, v.Index(i)); err != nil {
			return err
		}
	}
	return nil
}

// mapPlan encodes and decodes maps.
type mapPlan struct {
	key, elem func() *plan
	size      int // of a key and an element in memory, in bytes
	entries   sync.Pool
}

// entry is scratch space for a key and an element, because values inside a map are not settable.
type entry struct{ key, elem reflect.Value }

// entry returns an entry that contains zero values. The caller must release it with [mapPlan.put].
func (m *mapPlan) entry() *entry {
	if e, ok := m.entries.Get().(*entry); ok {
		return e
	}
	return &entry{reflect.New(m.key().typ).Elem(), reflect.New(m.elem().typ).Elem()}
}

// put clears e and returns it to the pool.
func (m *mapPlan) put(e *entry) {
	e.key.SetZero()
	e.elem.SetZero()
	m.entries.Put(e)
}

// cost returns how many bytes of memory an entry takes. It is more than the size of the entry,
// because maps reserve space.
func (m *mapPlan) cost() int { return (m.size + 1) * 5 / 2 }

func (m *mapPlan) write(e *encoder, v reflect.Value) error {
	if v.IsNil() {
		e.out = append(e.out, formNil)
		return nil
	}
	e.cost += v.Len() * m.cost()
	if err := e.length(v.Len(), ofMap); err != nil {
		return err
	}
	if err := e.enter(); err != nil {
		return err
	}
	key, elem, one := m.key(), m.elem(), m.entry()
	defer m.put(one)
	for it := v.MapRange(); it.Next(); {
		one.key.SetIterKey(it)
		one.elem.SetIterValue(it)
		if err := key.write(e, one.key); err != nil {
			return err
		}
		if err := elem.write(e, one.elem); err != nil {
			return within("[]", err)
		}
	}
	e.depth--
	return nil
}

func (m *mapPlan) read(d *decoder, v reflect.Value) error {
	if d.isNil() {
		return nil
	}
	n, ok := d.length(inMap)
	if !ok {
		return d.mismatch(v)
	}
	if err := d.take(n, m.cost()); err != nil {
		return err
	}
	v.Set(reflect.MakeMapWithSize(v.Type(), n))
	if n == 0 {
		return nil
	}
	key, elem, one := m.key(), m.elem(), m.entry()
	defer m.put(one)
	for range n {
		one.key.SetZero()
		one.elem.SetZero()
		if err := key.read(d, one.key); err != nil {
			return err
		}
		if err := elem.read(d, one.elem); err != nil {
			return err
		}
		if one.key.Kind() == reflect.Interface && !one.key.Comparable() {
			return errMalformed
		}
		v.SetMapIndex(one.key, one.elem)
	}
	return nil
}

// reference encodes and decodes pointers.
type reference struct {
	elem    func() *plan
	typ     reflect.Type
	size    int
	nilable bool // see [forms.nilable]
}

// nilInside is stored for a pointer to a nil slice, map or interface.
var nilInside = []byte{formExt1, extNilInside, 0}

var errNilInside = errors.New("codec: the pointer points to a nil value, and would come back as a nil pointer")

func (r reference) write(e *encoder, v reflect.Value) error {
	if v.IsNil() {
		e.out = append(e.out, formNil)
		return nil
	}
	e.cost += r.size
	if r.nilable && v.Elem().IsNil() {
		e.out = append(e.out, nilInside...)
		return nil
	}
	// Pointers add no nesting to the encoding, so they have their own depth limit. Without the limit,
	// encoding a pointer cycle would never end.
	if e.pointers++; e.pointers > maxDepth {
		return errTooDeep
	}
	at := len(e.out)
	err := r.elem().write(e, v.Elem())
	if err == nil && len(e.out) > at && e.out[at] == formNil {
		return errNilInside
	}
	e.pointers--
	return err
}

func (r reference) read(d *decoder, v reflect.Value) error {
	if d.isNil() {
		return nil
	}
	if err := d.take(1, r.size); err != nil {
		return err
	}
	v.Set(reflect.New(r.typ))
	if r.nilable && bytes.HasPrefix(d.data, nilInside) {
		d.data = d.data[len(nilInside):]
		return nil
	}
	return r.elem().read(d, v.Elem())
}
