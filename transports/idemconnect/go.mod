module github.com/idem-go/idem/transports/idemconnect

go 1.25.0

require (
	connectrpc.com/connect v1.19.0
	github.com/idem-go/idem v0.0.0-20270106061340-70c8fcd153e0
	github.com/idem-go/idem/transports/internal/rpc v0.0.0-20270106061340-70c8fcd153e0
	google.golang.org/genproto/googleapis/rpc v0.0.0-20240318140521-94a12d6c2237
	google.golang.org/grpc v1.64.0
	google.golang.org/protobuf v1.36.9
)

require (
	github.com/google/go-cmp v0.7.0 // indirect
	github.com/vmihailenco/msgpack/v5 v5.4.1 // indirect
	github.com/vmihailenco/tagparser/v2 v2.0.0 // indirect
	go.uber.org/goleak v1.3.0 // indirect
	golang.org/x/net v0.38.0 // indirect
	golang.org/x/sys v0.42.0 // indirect
	golang.org/x/text v0.29.0 // indirect
)

replace github.com/idem-go/idem => ../..

replace github.com/idem-go/idem/transports/internal/rpc => ../internal/rpc
