module github.com/idem-go/idem/tools

go 1.27.0

require (
	github.com/golangci/misspell v0.8.0
	github.com/idem-go/idem v1.999.0
	github.com/yuin/goldmark/v2 v2.2.1
	golang.org/x/mod v0.44.0
	golang.org/x/tools v0.54.0
)

require (
	github.com/google/go-cmp v0.7.0 // indirect
	golang.org/x/sync v0.25.0 // indirect
)

replace github.com/idem-go/idem => ../
