package sdks_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/anthropics/anthropic-sdk-go"
	"github.com/openai/openai-go"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// completionWithANewField has a field that the API added after the SDK was generated.
var completionWithANewField = strings.Replace(completionBody, `"content":null`, `"content":null,"annotations":[]`, 1)

// The manual rules out request types for this reason.
func TestJobThatCannotReadItsRequestIsRefused(t *testing.T) {
	t.Parallel()
	wantRefused(t, decode[anthropic.Message](t, messageBody).ToParam())
}

// The manual rules out responses as inputs for this reason, even if the job reads only exported
// fields.
func TestJobThatCannotReadItsResponseIsRefused(t *testing.T) {
	t.Parallel()
	wantRefused(t, decode[openai.ChatCompletion](t, completionWithANewField))
}

func TestJobRunsWithAWrappedResponseThatHasANewField(t *testing.T) {
	t.Parallel()
	j := runJob(t, *decode[Completion](t, completionWithANewField))
	if !j.ran.Load() || len(j.log.Lines("ignored field")) > 0 {
		t.Errorf("got the log %q (ran: %t), want the job to run without a warning", j.log.Lines(), j.ran.Load())
	}
}

const (
	jobName = "answer"
	jobKey  = "turn-7"
)

type job struct {
	op  *idem.Operation
	log testenv.Log
	ran atomic.Bool
}

// runJob enqueues a job, and returns once its first attempt is over.
func runJob[T any](t *testing.T, input T) *job {
	t.Helper()
	j := new(job)
	j.op = stores.Operation(t, "jobs", stores.Memory(t), idem.AtLeastOnce, idem.WithLogger(j.log.Logger()))
	enqueue, err := idem.Later(j.op, jobName, idem.KeyOf(func(T) string { return jobKey }), func(context.Context, T) error {
		j.ran.Store(true)
		return nil
	}, idem.WithoutFingerprint())
	testenv.Must(t, err)
	testenv.Must(t, enqueue(t.Context(), input))
	testenv.Must(t, j.op.Drain(t.Context()))
	return j
}

// wantRefused passes WithUncheckedType, because following an error's advice must not strand a job.
func wantRefused[T any](t *testing.T, input T) {
	t.Helper()
	op := stores.Operation(t, "jobs", stores.Memory(t), idem.AtLeastOnce, idem.WithUncheckedType[T]())
	enqueue, err := idem.Later(op, jobName, idem.KeyOf(func(T) string { return jobKey }), func(context.Context, T) error { return nil }, idem.WithoutFingerprint())
	testenv.Must(t, err)
	if err := enqueue(t.Context(), input); !errors.Is(err, idem.ErrConfig) {
		t.Errorf("got %v, want ErrConfig", err)
	}
}
