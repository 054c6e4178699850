module github.com/idem-go/idem/tools

go 1.26.0

require (
	github.com/golangci/misspell v0.8.0
	github.com/idem-go/idem v0.0.0-20270106061340-70c8fcd153e0
	github.com/yuin/goldmark v1.8.7
	golang.org/x/mod v0.44.0
	golang.org/x/tools v0.54.0
)

require (
	github.com/go-sql-driver/mysql v1.8.1 // indirect
	github.com/google/go-cmp v0.7.0 // indirect
	github.com/redis/rueidis v1.0.79 // indirect
)

require (
	github.com/dustin/go-humanize v1.1.0 // indirect
	github.com/mattn/go-isatty v0.0.24 // indirect
	golang.org/x/sync v0.25.0 // indirect
)

replace github.com/idem-go/idem => ../
