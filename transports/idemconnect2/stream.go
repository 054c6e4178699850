package idemconnect2

import (
	"context"
	"io"
	"maps"

	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/proto"
)

// heldStream serves one run of a handler. Nothing reaches the client, who must not see a response
// before it's stored or its transaction commits.
type heldStream struct {
	request  proto.Message // nil once it's received
	response any

	hasFailed   bool
	setMetadata func() // gives the call the headers and trailers that the run set
}

// serve runs the handler, and leaves the call's headers and trailers as they were.
func (s *heldStream) serve(ctx context.Context, spec connect.Spec, handle connect.ServerFunc) (response any, err error) {
	restoreMetadata := saveResponseMetadata(ctx)
	s.setMetadata = func() {} // in case the handler panics
	err = handle(ctx, spec, s)
	s.hasFailed = err != nil
	s.setMetadata = saveResponseMetadata(ctx)
	restoreMetadata()
	return s.response, err
}

// releaseMetadata sends the run's headers and trailers unless its response was replaced, either by a
// replay or by callErr, as when its transaction didn't commit.
func (s *heldStream) releaseMetadata(ctx context.Context, callErr error) {
	if !serverCall(ctx).ResponseHeader().Has(ReplayedHeader) && (callErr == nil || s.hasFailed) {
		s.setMetadata()
	}
}

// Receive encodes the request to copy it, because the handler may use another Go type for the same
// message, such as a dynamic one.
func (s *heldStream) Receive(into any) error {
	if s.request == nil {
		return io.EOF
	}
	message, ok := into.(proto.Message)
	if !ok {
		return connect.Errorf(connect.CodeInternal, "handler receives %T; must be a protobuf message", into)
	}

	encoded, err := proto.Marshal(s.request)
	s.request = nil
	if err != nil {
		return err
	}
	return proto.Unmarshal(encoded, message)
}

// SendHeaders does nothing, as for any unary call.
func (*heldStream) SendHeaders() error { return nil }

// Send keeps a copy, because a handler may reuse a message that it sent.
func (s *heldStream) Send(response any) error {
	if s.response != nil {
		return connect.NewError(connect.CodeInternal, "handler sent more than one response")
	}
	s.response = response
	if message, ok := response.(proto.Message); ok {
		s.response = proto.Clone(message)
	}
	return nil
}

// saveResponseMetadata returns a function that undoes later changes to the response's headers and
// trailers.
func saveResponseMetadata(ctx context.Context) (restore func()) {
	call := serverCall(ctx)
	header, trailer := maps.Collect(call.ResponseHeader().All()), maps.Collect(call.ResponseTrailer().All())
	return func() {
		replaceAll(call.ResponseHeader(), header)
		replaceAll(call.ResponseTrailer(), trailer)
	}
}

func replaceAll(h *connect.Header, entries map[string][]string) {
	*h = connect.Header{}
	for name, values := range entries {
		h.SetValues(name, values)
	}
}
