module github.com/idem-go/idem/transports/idemecho5

go 1.25.0

require (
	github.com/idem-go/idem v0.0.0-20270106061340-70c8fcd153e0
	github.com/labstack/echo/v5 v5.0.0
)

require (
	github.com/vmihailenco/msgpack/v5 v5.4.1 // indirect
	github.com/vmihailenco/tagparser/v2 v2.0.0 // indirect
)

replace github.com/idem-go/idem => ../..

// Not every module proxy has v5.0.0. Programs ignore this line, so their version of echo stays as it is.
replace github.com/labstack/echo/v5 v5.0.0 => github.com/labstack/echo/v5 v5.3.1
