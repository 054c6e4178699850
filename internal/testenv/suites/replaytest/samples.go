package replaytest

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math/big"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"time"
	_ "time/tzdata" // for a zone with daylight saving time

	"github.com/idem-go/idem"
)

// Samples returns results and failures with the shapes that are common in programs and libraries.
func Samples() []Case { return append(results(), failures()...) }

// Result returns a sample for a function that succeeds.
func Result[T any](name string, value T, view func(T) string) Sample[T] {
	return Sample[T]{Name: name, Value: value, View: func(value T, _ error) string { return view(value) }}
}

// TypedFailure returns a sample for a function that fails with a registered error of type E. fields
// returns what the program reads.
func TypedFailure[E error](name string, failure E, fields func(E) any) Sample[struct{}] {
	return Sample[struct{}]{
		Name: name, Err: fmt.Errorf("pay: %w", failure), Declare: []idem.OperationOption{idem.Replayable[E]("declined")},
		View: func(_ struct{}, err error) string {
			var found E
			if !errors.As(err, &found) {
				return "no registered error"
			}
			return fmt.Sprintf("%#v", fields(found))
		},
	}
}

func sentinelFailure(name string, failure, target error) Sample[struct{}] {
	return Sample[struct{}]{
		Name: name, Err: failure, Declare: []idem.OperationOption{idem.ReplayableSentinel("sentinel", target)},
		View: func(_ struct{}, err error) string { return fmt.Sprint("errors.Is is ", errors.Is(err, target)) },
	}
}

func (s Sample[T]) fragile() Sample[T] {
	s.Fragile = true
	return s
}

func (s Sample[T]) differsBecause(reason string) Sample[T] {
	s.KnownDifference = reason
	return s
}

type receipt struct {
	ID    string
	Cents int64
	Lines []string
	Fees  map[string]int64
	Tax   *int64
}

type transfer struct {
	Amount *big.Int
	From   netip.Addr
}

type booking struct {
	ID    string
	cents int64
}

type subscription struct{ Start time.Time }

func asJSON[T any](value T) string {
	text, err := json.Marshal(value)
	return fmt.Sprint(string(text), " ", err)
}

func results() []Case {
	tax, noTax := int64(7), int64(0)
	// A replay would get the rules from time.Local if the zones matched, so this is a zone that few
	// machines use.
	zone, err := time.LoadLocation("Australia/Lord_Howe")
	if err != nil {
		panic(err)
	}
	newYear := time.Date(2030, 1, 1, 9, 0, 0, 0, zone)

	return []Case{
		Result("no result", struct{}{}, asJSON),
		Result("string", "receipt-1", asJSON),
		Result("long string", strings.Repeat("line ", 200), asJSON),
		Result("bytes", []byte{0, 0xff, ' '}, asJSON),
		Result("struct", receipt{"r-1", 1250, []string{"tea", "milk"}, map[string]int64{"card": 30, "fx": 5}, &tax}, asJSON),
		Result("pointer to zero", &receipt{ID: "r-1", Tax: &noTax}, asJSON).fragile(),
		Result("types that encode themselves", transfer{big.NewInt(1 << 62), netip.MustParseAddr("10.1.2.3")}, asJSON).fragile(),
		Result("pointer to an empty address", struct{ From *net.IP }{new(net.IP)}, asJSON).fragile(),
		Result("unexported field", booking{"b-1", 1250}, func(b booking) string { return fmt.Sprint(b.ID, b.cents) }).fragile(),
		Result("instant", subscription{newYear}, func(s subscription) string { return s.Start.UTC().String() }),
		Result("time zone rules", subscription{newYear}, func(s subscription) string { return s.Start.AddDate(0, 6, 0).UTC().String() }).
			differsBecause("a time keeps its offset but not its zone's rules"),
	}
}

const declineCode = "funds"

var (
	errFrozen = errors.New("the account is frozen")
	errIssuer = errors.New("the issuer said no")
)

type declineError struct {
	Code   string
	Limits []int64
}

func (e *declineError) Error() string { return "declined: " + e.Code }

type statusError int

func (e statusError) Error() string { return fmt.Sprint("status ", int(e)) }

// retryError prints a time, whose monotonic clock reading isn't stored.
type retryError struct{ At time.Time }

func (e *retryError) Error() string { return fmt.Sprint("try again at ", e.At) }

// validationError prints a map in random order.
type validationError struct{ Problems map[string]string }

func (e validationError) Error() string {
	var text strings.Builder
	for field, problem := range e.Problems {
		fmt.Fprintf(&text, "%s %s;", field, problem)
	}
	return text.String()
}

type silentCauseError struct {
	Code  string
	cause error
}

func (e *silentCauseError) Error() string { return e.Code }
func (e *silentCauseError) Unwrap() error { return e.cause }

type printedCauseError struct {
	Code  string
	cause error
}

func (e *printedCauseError) Error() string { return e.Code + ": " + e.cause.Error() }

type hiddenStatusError struct {
	Message string
	status  int
}

func (e *hiddenStatusError) Error() string { return e.Message }

type detailedError struct{ Details map[string]any }

func (*detailedError) Error() string { return "declined" }

func failures() []Case {
	decline := &declineError{declineCode, []int64{500, 2000}}
	problems := map[string]string{}
	for field := range strings.FieldsSeq("a b c d e f g h i j") {
		problems[field] = "is missing"
	}

	sentinelAfterType := sentinelFailure("sentinel registered after its type", decline, decline)
	sentinelAfterType.Declare = append([]idem.OperationOption{idem.Replayable[*declineError]("declined")}, sentinelAfterType.Declare...)
	marked := sentinelFailure("marked but not registered", idem.Permanent(errFrozen), errFrozen)
	marked.Declare = nil
	valueBesideFailure := Sample[string]{
		Name: "value beside a failure", Value: "hold-1", Err: errFrozen,
		Declare: []idem.OperationOption{idem.ReplayableSentinel("frozen", errFrozen)},
		View:    func(value string, _ error) string { return value },
	}

	return []Case{
		sentinelFailure("sentinel", errFrozen, errFrozen),
		sentinelFailure("joined sentinel", fmt.Errorf("pay: %w", errors.Join(errIssuer, errFrozen)), errFrozen),
		sentinelFailure("long message", fmt.Errorf("%w: %s", errFrozen, strings.Repeat("<html>", 200)), errFrozen),
		TypedFailure("error struct", decline, func(e *declineError) any { return *e }),
		TypedFailure("error number", statusError(402), func(e statusError) any { return e }),
		TypedFailure("error that prints a time", &retryError{time.Now()}, func(e *retryError) any { return e.At.UnixNano() }),
		TypedFailure("error that prints a map", validationError{problems}, func(e validationError) any { return e.Problems }),
		TypedFailure("error with a cause", &silentCauseError{declineCode, errIssuer}, func(e *silentCauseError) any { return e.Code }),
		TypedFailure("error that prints its cause", &printedCauseError{declineCode, errIssuer}, func(e *printedCauseError) any { return e.Code }).fragile(),
		TypedFailure("error with an unexported field", &hiddenStatusError{"no funds", 402}, func(e *hiddenStatusError) any { return *e }).fragile(),
		TypedFailure("error with dynamic details", &detailedError{map[string]any{"short": 42}}, func(e *detailedError) any {
			return fmt.Sprintf("%T", e.Details["short"])
		}).fragile(),

		TypedFailure("cause of an error", &silentCauseError{declineCode, errIssuer}, func(e *silentCauseError) any { return e.cause != nil }).
			differsBecause("an error's cause isn't stored"),
		marked.differsBecause("only an unregistered error's message is stored"),
		valueBesideFailure.differsBecause("a value that's returned with an error isn't stored"),
		sentinelAfterType.differsBecause("the sentinel is registered after its type"),
		sentinelFailure("sentinel that only an Is method matches", idem.Permanent(syscall.ENOENT), fs.ErrNotExist).
			differsBecause("Is methods are ignored"),
	}
}
