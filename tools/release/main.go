// Command release keeps the modules of the repository installable. scripts/release calls it.
//
// In a checkout, the modules find each other through go.work. Users get the versions that the
// go.mod files require.
//
//	release check    fails if a module requires too old a commit of another
//	release pin      commits that the released modules require each other at HEAD
//	release v1.2.3   commits requirements of that version, and tags the commit for each module
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"strings"

	"golang.org/x/mod/semver"
)

var errUsage = errors.New("usage: scripts/release check|pin|v1.2.3")

func main() {
	log.SetFlags(0)
	if len(os.Args) != 2 {
		log.Fatal(errUsage)
	}
	if err := run(context.Background(), ".", os.Args[1], os.Stdout); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, dir, argument string, out io.Writer) error {
	r, err := open(ctx, dir)
	if err != nil {
		return err
	}
	if argument == "check" {
		return r.check(ctx)
	}
	if dirty, err := r.git(ctx, "status", "--porcelain", "--untracked-files=no"); err != nil || dirty != "" {
		return errors.Join(err, errors.New("there are changes that are not committed: commit them, or put them aside"))
	}

	switch {
	case argument == "pin":
		return r.pin(ctx)
	case semver.IsValid(argument) && semver.Canonical(argument) == argument:
		return r.release(ctx, argument, out)
	}
	return errUsage
}

// release commits and tags a release on the current branch, and prints the commands that publish
// it.
func (r *repository) release(ctx context.Context, version string, out io.Writer) error {
	if taken, err := r.git(ctx, "tag", "--list", version); err != nil || taken != "" {
		return errors.Join(err, fmt.Errorf("%s is released already: choose a higher version", version))
	}
	for _, q := range r.requirements() {
		if err := r.require(q, version); err != nil {
			return err
		}
	}
	if _, err := r.git(ctx, "commit", "--all", "--message", "Release "+version); err != nil {
		return err
	}

	var nested []string
	for _, m := range r.modules {
		if !m.released() {
			continue
		}
		tag := m.tag(version)
		if _, err := r.git(ctx, "tag", "--annotate", "--message", "Release "+tag, tag); err != nil {
			return err
		}
		if tag != version {
			nested = append(nested, tag)
		}
	}

	// The root's tag starts the workflow that builds the binaries. It is pushed alone, because
	// GitHub starts no workflow for a push of more than three tags. The branch comes last, because
	// its modules require the tags.
	_, err := fmt.Fprintf(out, "# The release is tagged. Publish it with:\ngit push --atomic origin %s\ngit push origin %s\ngit push origin HEAD\n",
		strings.Join(nested, " "), version)
	return err
}
