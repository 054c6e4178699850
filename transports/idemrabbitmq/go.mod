module github.com/idem-go/idem/transports/idemrabbitmq

go 1.27.0

require (
	github.com/idem-go/idem v0.0.0-20270110142259-0bc89782adea
	github.com/rabbitmq/amqp091-go v1.17.0
)

require (
	github.com/vmihailenco/msgpack/v5 v5.4.1 // indirect
	github.com/vmihailenco/tagparser/v2 v2.0.0 // indirect
	gopkg.in/yaml.v3 v3.0.1 // indirect
)

replace github.com/idem-go/idem => ../..
