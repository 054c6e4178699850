package tests_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"unicode/utf8"

	"go.opentelemetry.io/otel/attribute"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// textError is an error whose message and error.type are its text.
type textError string

func (e textError) Error() string     { return string(e) }
func (e textError) ErrorType() string { return string(e) }

// renamedStore is a driver with another name.
type renamedStore struct {
	driver.Driver

	name string
}

func (s renamedStore) Unwrap() driver.Driver { return s.Driver }

func (s renamedStore) Capabilities() driver.Capabilities {
	capabilities := s.Driver.Capabilities()
	capabilities.Name = s.name
	return capabilities
}

// reportedTexts makes calls that have the given text wherever a program can supply one. It returns
// the strings in their spans and metrics, by the place where they appear.
func reportedTexts(t *testing.T, given string) map[string][]string {
	t.Helper()
	r := newRecorder(t)
	store := r.Store(renamedStore{stores.Memory(t), given})
	logger := idem.WithLogger(new(testenv.Log).Logger())

	payments := stores.Operation(t, idem.Alias(given), store, idem.AtMostOnce, idem.WithObserver(r.Observer()), logger)
	for range 2 {
		_ = idem.Do(t.Context(), given, func(context.Context) error { return idem.Transient(textError(given)) }, idem.On(payments))
	}

	jobs := stores.Operation(t, idem.Alias(given), store, idem.AtLeastOnce, idem.WithKeySpace("jobs"), logger)
	_, err := idem.Later(jobs, given, func(id string) (string, error) { return id, nil }, func(context.Context, string) error { return nil })
	testenv.Must(t, err)
	_, err = r.ObserveLater(jobs)
	testenv.Must(t, err)

	texts := map[string][]string{}
	add := func(place string, attributes ...attribute.KeyValue) {
		for _, a := range attributes {
			name := fmt.Sprint(place, " ", a.Key)
			texts[name] = append(texts[name], a.Value.AsString())
		}
	}
	for _, span := range r.spans.Ended() {
		add("span", attribute.String("name", span.Name()), attribute.String("status", span.Status().Description))
		add("span", span.Attributes()...)
		for _, event := range span.Events() {
			add("event", event.Attributes...)
		}
	}
	for _, metric := range []string{
		"idem.call.duration", "idem.function.duration", "idem.store.duration", "idem.notices", "idem.later.waiting", "idem.later.age",
	} {
		for attributes := range r.read(t, metric) {
			texts[metric] = append(texts[metric], strings.ReplaceAll(attributes, `\\`, `\`))
		}
	}
	return texts
}

func TestOnlyBytesThatAreNotUTF8AreEscaped(t *testing.T) {
	t.Parallel()
	for given, want := range map[string]string{
		"ung\xfcltig":       `ung\xfcltig`,
		"ü\xed\xa0\x80\xc3": `ü\xed\xa0\x80\xc3`,
		"ungültig\uFFFD\\n": "ungültig\uFFFD\\n",
	} {
		texts := reportedTexts(t, given)
		for place, found := range texts {
			if all := strings.Join(found, " "); !utf8.ValidString(all) {
				t.Errorf("%s: got %q, want UTF-8", place, all)
			}
		}
		for _, place := range []string{
			"span name", "span status", "span idem.key", "span idem.operation", "span error.type", "event idem.error",
			"idem.call.duration", "idem.function.duration", "idem.store.duration", "idem.notices", "idem.later.waiting", "idem.later.age",
		} {
			if !strings.Contains(strings.Join(texts[place], " "), want) {
				t.Errorf("%s: got %q, want %q in it", place, texts[place], want)
			}
		}
	}
}
