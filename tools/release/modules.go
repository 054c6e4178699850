package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/mod/modfile"
)

// notReleased lists the folders whose modules are only used to develop idem.
var notReleased = []string{"examples", "integration", "tools"}

// repository is a checkout with its modules.
type repository struct {
	dir     string
	modules []*goModule
}

type goModule struct {
	dir  string // in the repository, with slashes; "." for the root
	file *modfile.File
}

func (m *goModule) released() bool {
	top, _, _ := strings.Cut(m.dir, "/")
	return !slices.Contains(notReleased, top)
}

func (m *goModule) tag(version string) string { return path.Join(m.dir, version) }

// open reads the repository that contains dir.
func open(ctx context.Context, dir string) (*repository, error) {
	top, err := (&repository{dir: dir}).git(ctx, "rev-parse", "--show-toplevel")
	if err != nil {
		return nil, err
	}
	r := &repository{dir: top}
	names, err := r.git(ctx, "ls-files", "go.mod", "*/go.mod")
	if err != nil {
		return nil, err
	}

	for name := range strings.FieldsSeq(names) {
		text, err := os.ReadFile(filepath.Join(top, name)) //nolint:gosec // a file of the repository
		if err != nil {
			return nil, err
		}
		file, err := modfile.Parse(name, text, nil)
		if err != nil {
			return nil, err
		}
		r.modules = append(r.modules, &goModule{dir: path.Dir(name), file: file})
	}
	return r, nil
}

// requirement says that one module of the repository requires another.
type requirement struct {
	by, of  *goModule
	version string
}

// requirements returns those of the released modules. The others replace each module with its folder, and require a
// version above any release, so that nothing makes `go mod tidy` raise it.
func (r *repository) requirements() (all []requirement) {
	for _, by := range r.modules {
		if by.released() {
			all = append(all, r.requirementsOf(by)...)
		}
	}
	return all
}

func (r *repository) requirementsOf(by *goModule) (all []requirement) {
	for _, required := range by.file.Require {
		if of := r.module(required.Mod.Path); of != nil {
			all = append(all, requirement{by: by, of: of, version: required.Mod.Version})
		}
	}
	return all
}

// module returns the module of the repository that has the path, or nil.
func (r *repository) module(modulePath string) *goModule {
	for _, m := range r.modules {
		if m.file.Module.Mod.Path == modulePath {
			return m
		}
	}
	return nil
}

// moduleAt returns the module in dir as it was at a revision.
func (r *repository) moduleAt(ctx context.Context, revision, dir string) (*goModule, error) {
	name := path.Join(dir, "go.mod")
	text, err := r.git(ctx, "show", revision+":"+name)
	if err != nil {
		return nil, err
	}
	file, err := modfile.Parse(name, []byte(text), nil)
	return &goModule{dir: dir, file: file}, err
}

// require changes the version of a requirement in its go.mod.
func (r *repository) require(q requirement, version string) error {
	if err := q.by.file.AddRequire(q.of.file.Module.Mod.Path, version); err != nil {
		return err
	}
	text, err := q.by.file.Format()
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(r.dir, q.by.dir, "go.mod"), text, 0o600)
}

// git runs git, and returns its standard output without surrounding white space.
func (r *repository) git(ctx context.Context, args ...string) (string, error) {
	var problems bytes.Buffer
	cmd := exec.CommandContext(ctx, "git", args...) //nolint:gosec // the arguments are ours
	cmd.Dir = r.dir
	cmd.Stderr = &problems

	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("git %s: %w\n%s", strings.Join(args, " "), err, &problems)
	}
	return strings.TrimSpace(string(out)), nil
}
