package main

import (
	"slices"
	"strings"
)

// rewriteSingleDashFlags rewrites the flags of `idem serve` that have one dash, such as -listen. It leaves their values alone.
func rewriteSingleDashFlags(args []string) []string {
	if len(args) == 0 || args[0] != "serve" {
		return args
	}
	serve := serveCommand()
	serve.InitDefaultHelpFlag()

	args = slices.Clone(args)
	for i := 1; i < len(args) && args[i] != "--"; i++ {
		bare := strings.TrimLeft(args[i], "-")
		name, _, hasValue := strings.Cut(bare, "=")
		flag := serve.Flags().Lookup(name)
		if flag == nil || bare == args[i] {
			continue
		}

		args[i] = "--" + bare
		if !hasValue && flag.NoOptDefVal == "" {
			i++
		}
	}
	return args
}
