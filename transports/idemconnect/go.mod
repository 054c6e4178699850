module github.com/idem-go/idem/transports/idemconnect

go 1.27.0

require (
	connectrpc.com/connect v1.21.1
	github.com/idem-go/idem v0.0.0-20270110142259-0bc89782adea
	github.com/idem-go/idem/transports/internal/rpc v0.0.0-20270110142259-0bc89782adea
	google.golang.org/genproto/googleapis/rpc v0.0.0-20261221170044-6871568f69e5
	google.golang.org/protobuf v1.36.12
)

require (
	github.com/vmihailenco/msgpack/v5 v5.4.1 // indirect
	github.com/vmihailenco/tagparser/v2 v2.0.0 // indirect
)

replace github.com/idem-go/idem => ../..

replace github.com/idem-go/idem/transports/internal/rpc => ../internal/rpc
