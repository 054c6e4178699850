module github.com/idem-go/idem/transports/idemhttp/client

go 1.25.0

require github.com/cenkalti/backoff/v5 v5.0.2

require github.com/idem-go/idem v0.0.0-20270105044504-bf82cc404037

require (
	github.com/vmihailenco/msgpack/v5 v5.4.1 // indirect
	github.com/vmihailenco/tagparser/v2 v2.0.0 // indirect
	go.uber.org/goleak v1.3.0 // indirect
)

replace github.com/idem-go/idem => ../../..
