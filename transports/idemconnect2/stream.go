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
// trailers, so that those of a run that was rolled back don't reach the client along with its rerun's.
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
