package idemwatermill

import (
	"strings"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/idem-go/idem"
)

// FirstFormatKey returns the key of the message without the name of its handler, as records of the
// first format have it. It undoes the [idem.JoinKey] of [delivery.key].
func (d delivery) FirstFormatKey(joined string) string {
	part := strings.TrimPrefix(joined, idem.JoinKey(message.HandlerNameFromCtx(d.Context())))
	_, key, _ := strings.Cut(part, ":")
	return strings.TrimSuffix(key, ",")
}
