module github.com/idem-go/idem/transports/idemriver

go 1.27.0

require (
	github.com/idem-go/idem v0.0.0-20270110142259-0bc89782adea
	github.com/riverqueue/river v0.52.0
	github.com/riverqueue/river/rivertype v0.52.0
)

require (
	github.com/riverqueue/river/riverdriver v0.52.0 // indirect
	github.com/riverqueue/river/rivershared v0.52.0 // indirect
	github.com/tidwall/gjson v1.20.0 // indirect
	github.com/tidwall/match v1.2.0 // indirect
	github.com/tidwall/pretty v1.2.1 // indirect
	github.com/tidwall/sjson v1.2.5 // indirect
	github.com/vmihailenco/msgpack/v5 v5.4.1 // indirect
	github.com/vmihailenco/tagparser/v2 v2.0.0 // indirect
	golang.org/x/sync v0.25.0 // indirect
)

replace github.com/idem-go/idem => ../..
