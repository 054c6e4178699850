package idemdynamodb

import (
	"strconv"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/errs"
)

type attributes = map[string]types.AttributeValue

func stringValue[S ~string](s S) types.AttributeValue {
	return &types.AttributeValueMemberS{Value: string(s)}
}

func numberValue[N ~int | ~int32 | ~int64 | ~uint8](n N) types.AttributeValue {
	return &types.AttributeValueMemberN{Value: strconv.FormatInt(int64(n), 10)}
}

// attributeWriter builds an item. It leaves out zero values, because DynamoDB bills by size.
type attributeWriter attributes

func newAttributeWriter(key primaryKey, rev revision) attributeWriter {
	w := key.attributes()
	w[attrLayout] = numberValue(layoutVersion)
	w[attrRevision] = stringValue(rev)
	return w
}

func (w attributeWriter) number(name string, n int64) {
	if n != 0 {
		w[name] = numberValue(n)
	}
}

func (w attributeWriter) bytes(name string, b []byte) {
	if len(b) > 0 {
		w[name] = &types.AttributeValueMemberB{Value: b}
	}
}

func (w attributeWriter) token(name string, t driver.Token) {
	if t != (driver.Token{}) {
		w.bytes(name, t[:])
	}
}

func (w attributeWriter) flag(name string, set bool) {
	if set {
		w[name] = &types.AttributeValueMemberBOOL{Value: true}
	}
}

// attributeReader reads an item. It returns the zero value for a missing attribute, and remembers
// the first invalid one.
type attributeReader struct {
	attributes attributes
	err        error
}

// require records an error about the named attribute unless it's valid.
func (r *attributeReader) require(name string, valid bool) {
	if !valid && r.err == nil {
		r.err = errs.Wrapf(driver.ErrCorrupt, "corrupt record: attribute %q is missing or invalid", name)
	}
}

// header checks the item's layout version and returns its revision. Call it first.
func (r *attributeReader) header() revision {
	layout := r.number(attrLayout)
	if r.err == nil && layout > layoutVersion {
		r.err = errs.Wrapf(driver.ErrNewerFormat, "record has layout version %d, but this version of idem supports only %d; "+
			"upgrade idem", layout, layoutVersion)
	}
	r.require(attrLayout, layout == layoutVersion)

	rev := revision(r.string(attrRevision))
	r.require(attrRevision, rev != "")
	return rev
}

func attributeAs[T types.AttributeValue](r *attributeReader, name string) (T, bool) {
	value, present := r.attributes[name]
	typed, ok := value.(T)
	r.require(name, ok || !present)
	return typed, ok
}

func (r *attributeReader) string(name string) string {
	if v, ok := attributeAs[*types.AttributeValueMemberS](r, name); ok {
		return v.Value
	}
	return ""
}

func (r *attributeReader) number(name string) int64 {
	v, ok := attributeAs[*types.AttributeValueMemberN](r, name)
	if !ok {
		return 0
	}
	n, err := strconv.ParseInt(v.Value, 10, 64)
	r.require(name, err == nil)
	return n
}

func (r *attributeReader) enum(name string) uint8 {
	n := r.number(name)
	small := uint8(n & 0xff)
	r.require(name, int64(small) == n)
	return small
}

func (r *attributeReader) bytes(name string) []byte {
	if v, ok := attributeAs[*types.AttributeValueMemberB](r, name); ok {
		return v.Value
	}
	return nil
}

func (r *attributeReader) token(name string) (t driver.Token) {
	b := r.bytes(name)
	r.require(name, len(b) == 0 || len(b) == len(t))
	copy(t[:], b)
	return t
}

func (r *attributeReader) flag(name string) bool {
	v, ok := attributeAs[*types.AttributeValueMemberBOOL](r, name)
	return ok && v.Value
}
