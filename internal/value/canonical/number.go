package canonical

import (
	"fmt"
	"strconv"
	"strings"
)

// appendNumber appends a JSON number as its digits, without leading and trailing zeros, and a power
// of ten: 120 is 12e1, 0.5 is 5e-1, and zero is 0e0.
func appendNumber(dst []byte, text string) ([]byte, error) {
	if isPositiveInteger(text) { // the usual case
		digits := strings.TrimRight(text, "0")
		return appendScaled(dst, digits, len(text)-len(digits)), nil
	}

	mantissa, exponent := text, 0
	if i := strings.IndexAny(text, "eE"); i >= 0 {
		var err error
		if exponent, err = strconv.Atoi(text[i+1:]); err != nil || exponent > 1<<30 || exponent < -1<<30 {
			return nil, fmt.Errorf("the exponent of JSON number %.40q is out of range", strings.Clone(text)) // so text can stay on the stack
		}
		mantissa = text[:i]
	}
	sign := ""
	if rest, negative := strings.CutPrefix(mantissa, "-"); negative {
		sign, mantissa = "-", rest
	}
	whole, fraction, _ := strings.Cut(mantissa, ".")
	digits := strings.TrimLeft(whole+fraction, "0")
	exponent -= len(fraction)
	trimmed := strings.TrimRight(digits, "0")
	exponent += len(digits) - len(trimmed)
	if trimmed == "" {
		return append(dst, "0e0"...), nil
	}
	return appendScaled(append(dst, sign...), trimmed, exponent), nil
}

// appendDecimal is a shortcut for [appendNumber], for a number without an exponent whose whole part,
// which may have a sign, isn't zero.
func appendDecimal(dst, whole, fraction []byte) []byte {
	dst = append(dst, whole...)
	if len(fraction) > 0 {
		dst = append(dst, fraction...)
	}
	exponent := -len(fraction)
	for dst[len(dst)-1] == '0' {
		dst = dst[:len(dst)-1]
		exponent++
	}
	return appendInt(append(dst, 'e'), exponent)
}

func isPositiveInteger(number string) bool {
	for i := range len(number) {
		if number[i] < '0' || number[i] > '9' {
			return false
		}
	}
	return number != "0"
}

func appendScaled(dst []byte, digits string, exponent int) []byte {
	dst = append(dst, digits...)
	dst = append(dst, 'e')
	return appendInt(dst, exponent)
}

// appendInt appends n in decimal, with shortcuts for the one or two characters that most lengths and
// exponents have.
func appendInt(dst []byte, n int) []byte {
	switch {
	case n >= 0 && n <= 9:
		return append(dst, '0'+byte(n))
	case n >= 10 && n <= 99:
		return append(dst, '0'+byte(n/10), '0'+byte(n%10))
	case n >= -9 && n < 0:
		return append(dst, '-', '0'+byte(-n))
	}
	return strconv.AppendInt(dst, int64(n), 10)
}
