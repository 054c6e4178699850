// Command release makes a release of all modules of the repository. scripts/release calls it.
//
// During development, the modules find each other by replace directives, which `go install` refuses and `go get`
// ignores. So a release is a separate commit, not on the main branch, in which the modules require each other by
// version. That commit gets one tag for each module.
package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/mod/semver"
)

func main() {
	log.SetFlags(0)
	if len(os.Args) != 2 || semver.Canonical(os.Args[1]) != os.Args[1] {
		log.Fatal("usage: scripts/release v1.2.3")
	}
	if err := tagRelease(context.Background(), os.Args[1]); err != nil {
		log.Fatal(err)
	}
}

// tagRelease commits a release of what is in HEAD, and tags it.
func tagRelease(ctx context.Context, version string) error {
	repo, err := output(ctx, "", nil, "git", "rev-parse", "--show-toplevel")
	if err != nil {
		return err
	}
	if dirty, err := output(ctx, repo, nil, "git", "status", "--porcelain"); err != nil || dirty != "" {
		return errors.Join(err, errors.New("there are changes that are not committed: commit them, or put them aside"))
	}
	dir, err := os.MkdirTemp("", "release")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	r, err := build(ctx, repo, dir, version)
	if err != nil {
		return err
	}
	if err := r.forget(ctx); err != nil {
		return err
	}
	if err := r.tag(ctx, repo); err != nil {
		return err
	}
	_, err = fmt.Fprintf(os.Stdout, "The release is tagged. Publish it with\n\n\t%s\n", strings.Join(r.pushCommands(), "\n\t"))
	return err
}

// tag commits the release in the repository, and tags the commit for each module.
func (r *release) tag(ctx context.Context, repo string) error {
	commit, err := r.commit(ctx, repo)
	if err != nil {
		return err
	}
	for _, m := range r.modules {
		tag := path.Join(m.dir, r.version)
		if _, err := output(ctx, repo, nil, "git", "tag", "--annotate", "--message", "Release "+tag, tag, commit); err != nil {
			return err
		}
	}
	return nil
}

// pushCommands returns the commands that publish the tags. The tag of the root module starts the workflow that builds
// the binaries. It is pushed last and alone, because GitHub starts no workflow for a push of more than three tags.
func (r *release) pushCommands() []string {
	var tags []string
	for _, m := range r.modules {
		if m.path != rootPath {
			tags = append(tags, path.Join(m.dir, r.version))
		}
	}
	slices.Sort(tags)
	return []string{"git push --atomic origin " + strings.Join(tags, " "), "git push origin " + r.version}
}

// commit stores the tree of the release in the repository, and returns the ID of its commit.
func (r *release) commit(ctx context.Context, repo string) (string, error) {
	index := []string{"GIT_INDEX_FILE=" + filepath.Join(r.dir, "index"), "GIT_WORK_TREE=" + r.tree}
	if _, err := output(ctx, repo, index, "git", "add", "--all", "--force", "."); err != nil {
		return "", err
	}
	tree, err := output(ctx, repo, index, "git", "write-tree")
	if err != nil {
		return "", err
	}
	return output(ctx, repo, nil, "git", "commit-tree", tree, "-p", "HEAD", "-m", "Release "+r.version)
}

// output runs a command, and returns its standard output without surrounding white space.
func output(ctx context.Context, dir string, env []string, name string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, name, args...) //nolint:gosec // git, go and tar
	cmd.Dir, cmd.Env = dir, append(os.Environ(), env...)
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	if err := cmd.Run(); err != nil {
		return "", fmt.Errorf("%s %s: %w\n%s", name, strings.Join(args, " "), err, errs.String())
	}
	return strings.TrimSpace(out.String()), nil
}
