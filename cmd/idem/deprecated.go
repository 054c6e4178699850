package main

import (
	"slices"
	"strings"
)

// rewriteSingleDashFlags keeps older command lines such as "idem serve -listen :8080" working, by
// adding the second dash that cobra requires. It skips the flags' values, which may also begin with
// a dash.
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
