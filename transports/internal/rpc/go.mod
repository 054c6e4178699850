module github.com/idem-go/idem/transports/internal/rpc

go 1.25.0

require (
	github.com/idem-go/idem v0.0.0-20270106061340-70c8fcd153e0
	google.golang.org/genproto/googleapis/rpc v0.0.0-20240318140521-94a12d6c2237
	google.golang.org/protobuf v1.33.0
)

require (
	github.com/vmihailenco/msgpack/v5 v5.4.1 // indirect
	github.com/vmihailenco/tagparser/v2 v2.0.0 // indirect
)

replace github.com/idem-go/idem => ../../..
