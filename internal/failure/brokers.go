package failure

import (
	"reflect"
	"slices"
)

// amqpKind classifies AMQP 0-9-1 reply codes.
func amqpKind(err error) Kind {
	if !DeclaredIn(err, "github.com/rabbitmq/amqp091-go", "github.com/streadway/amqp") {
		return Other
	}
	switch intAtPaths(err, "Code") {
	case 320, 501, 503, 504, 505, 541: // closed by the server, a broken frame, a closed channel, an internal error
		return Lost
	case 311, 313, 405, 506: // no room, no consumers, a locked queue, no resources
		return Unavailable
	case 403, 530: // the client also reports 403 for a connection that is cut during the login
		return Denied
	}
	return Other
}

// retriableKafkaCodes are the codes that https://kafka.apache.org/protocol#protocol_error_codes
// calls retriable, plus the codes for an unknown server error, a rebalance, and a concurrent
// transaction.
var retriableKafkaCodes = []int{
	2, 3, 5, 6, 7, 8, 9, 13, 14, 15, 16, 19, 20, 41, 56, 70, 71, 72, 74, 75, 78, 80, 83, 84, 88, 89, 100, 103, 106, 133,
	-1, 22, 25, 27, 51,
}

// kafkaKind classifies Kafka error codes.
func kafkaKind(err error) Kind {
	if !DeclaredIn(err, "github.com/twmb/franz-go", "github.com/IBM/sarama", "github.com/Shopify/sarama", "github.com/segmentio/kafka-go") {
		return Other
	}
	code := intAtPaths(err, "Code")
	if v := reflect.ValueOf(err); v.CanInt() {
		code = int(v.Int())
	}

	switch {
	case slices.Contains(retriableKafkaCodes, code):
		return Unavailable
	case code == 10, code == 18: // MESSAGE_TOO_LARGE, RECORD_LIST_TOO_LARGE
		return TooLarge
	}
	return Other
}

// natsKind classifies JetStream responses, which use HTTP status codes.
func natsKind(err error) Kind {
	if !DeclaredIn(err, "github.com/nats-io/nats.go") {
		return Other
	}
	if status := intAtPaths(err, "Code"); status >= 400 {
		return httpKind(status)
	}
	return Other
}
