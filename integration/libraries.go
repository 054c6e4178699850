//go:build libraries

// Package integration is never built. Its imports keep go mod tidy from dropping the libraries that
// only other modules use, so that this module's go.mod can select their newest versions for the
// whole workspace. scripts/raise-libraries reports a library that's missing here.
package integration

import (
	_ "github.com/andybalholm/brotli"
	_ "github.com/aws/aws-sdk-go-v2/config"
	_ "github.com/aws/aws-sdk-go-v2/credentials"
	_ "github.com/creack/pty"
	_ "github.com/golangci/misspell"
	_ "github.com/jedib0t/go-pretty/v6/table"
	_ "github.com/prometheus/client_golang/prometheus"
	_ "github.com/schollz/progressbar/v3"
	_ "github.com/spf13/cobra"
	_ "github.com/spf13/pflag"
	_ "github.com/yuin/goldmark/v2/parser"
	_ "go.opentelemetry.io/otel/exporters/prometheus"
	_ "golang.org/x/term"
)
