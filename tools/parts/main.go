// Command parts describes the parts of `make test-all`. Run it in the root of the repository:
//
//	parts                 prints all names
//	parts NAME servers    prints the servers that a part needs
//	parts NAME workspace  prints the folder in which go test must run
//	parts NAME arguments  prints the flags and packages for go test
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
)

const module = "github.com/idem-go/idem"

func main() {
	log.SetFlags(0)
	words, err := describe(context.Background(), ".", os.Args[1:])
	if err != nil {
		log.Fatal(err)
	}
	for _, word := range words {
		fmt.Println(word)
	}
}

// describe returns what the command prints for its arguments. root is the folder of the repository.
func describe(ctx context.Context, root string, args []string) ([]string, error) {
	if len(args) == 0 {
		return names(), nil
	}
	i := slices.Index(names(), args[0])
	if i < 0 {
		return nil, fmt.Errorf("there is no part named %q: write one of %s", args[0], strings.Join(names(), ", "))
	}

	switch p := parts[i]; strings.Join(args[1:], " ") {
	case "servers":
		return p.servers, nil
	case "workspace":
		return []string{path.Clean(p.workspace)}, nil
	case "arguments":
		return p.arguments(ctx, root)
	}
	return nil, errors.New("after the name of the part, write servers, workspace or arguments")
}

func names() (all []string) {
	for _, p := range parts {
		all = append(all, p.name)
	}
	return all
}

// arguments returns the flags and the packages with which go test runs the part.
func (p part) arguments(ctx context.Context, root string) ([]string, error) {
	list := exec.CommandContext(ctx, "go", "list", "-find", "work")
	list.Dir = path.Join(root, p.workspace)
	list.Stderr = os.Stderr
	packages, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}

	args := []string{"-run=" + p.run, "-skip=" + p.skip}
	if p.parallel > 0 {
		args = append(args, fmt.Sprint("-parallel=", p.parallel))
	}
	for importPath := range strings.FieldsSeq(string(packages)) {
		if p.has(path.Clean("." + strings.TrimPrefix(importPath, module))) {
			args = append(args, importPath)
		}
	}
	return args, nil
}
