package idemwatermill

import (
	"strings"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/idem-go/idem"
)

// FirstFormatKey returns the message's key as the first format stored it, without the handler's
// name. It reverses the [idem.JoinKey] call in [delivery.key].
func (d delivery) FirstFormatKey(joined string) string {
	part := strings.TrimPrefix(joined, idem.JoinKey(message.HandlerNameFromCtx(d.Context())))
	_, key, _ := strings.Cut(part, ":")
	return strings.TrimSuffix(key, ",")
}
