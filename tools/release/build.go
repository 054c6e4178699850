package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/mod/modfile"
	"golang.org/x/mod/module"
	"golang.org/x/mod/zip"
)

const rootPath = "github.com/idem-go/idem"

// notReleased lists the names of folders that are not released. Modules in or below such a folder
// are only used to develop idem.
var notReleased = []string{"examples", "integration", "tools"}

// release is the tree of a release, and a module proxy that serves its modules.
type release struct {
	version string
	dir     string // the temporary folder that contains tree and proxy
	tree    string
	proxy   string
	modules []released // each one after those that it requires
}

type released struct {
	path string
	dir  string // in the repository, with slashes; "." for the root
	file *modfile.File
}

// build builds a release from the HEAD of repo, and writes it to dir.
func build(ctx context.Context, repo, dir, version string) (*release, error) {
	r := &release{version: version, dir: dir, tree: filepath.Join(dir, "tree"), proxy: filepath.Join(dir, "proxy")}
	if err := os.Mkdir(r.tree, 0o750); err != nil {
		return nil, err
	}
	archive := filepath.Join(dir, "tree.tar")
	if _, err := output(ctx, repo, nil, "git", "archive", "--output", archive, "HEAD"); err != nil {
		return nil, err
	}
	if _, err := output(ctx, r.tree, nil, "tar", "xf", archive); err != nil {
		return nil, err
	}
	if err := r.findModules(); err != nil {
		return nil, err
	}
	environ, err := r.environ(ctx)
	if err != nil {
		return nil, err
	}
	for _, m := range r.modules {
		if err := r.pin(ctx, m, environ); err != nil {
			return nil, fmt.Errorf("%s: %w", m.path, err)
		}
		if err := r.addLicense(m); err != nil {
			return nil, fmt.Errorf("%s: %w", m.path, err)
		}
		if err := r.publish(m); err != nil {
			return nil, fmt.Errorf("%s: %w", m.path, err)
		}
	}
	return r, nil
}

// environ returns the environment variables that make the go command find the modules of the release.
func (r *release) environ(ctx context.Context) ([]string, error) {
	others, err := output(ctx, r.dir, nil, "go", "env", "GOPROXY")
	return []string{
		"GOPROXY=file://" + filepath.ToSlash(r.proxy) + "," + others, "GONOSUMDB=" + rootPath,
		"GOFLAGS=-mod=mod", "GOWORK=off",
	}, err
}

// findModules finds the modules to release, and sorts them so that each comes after its
// dependencies.
func (r *release) findModules() error {
	all := map[string]released{}
	err := filepath.WalkDir(r.tree, func(path string, d os.DirEntry, err error) error {
		if err != nil || d.Name() != "go.mod" {
			return err
		}
		dir, err := filepath.Rel(r.tree, filepath.Dir(path))
		if err != nil {
			return err
		}
		dir = filepath.ToSlash(dir)
		if slices.ContainsFunc(strings.Split(dir, "/"), func(part string) bool { return slices.Contains(notReleased, part) }) {
			return nil
		}
		text, err := os.ReadFile(path) //nolint:gosec // a file of the repository
		if err != nil {
			return err
		}
		file, err := modfile.Parse(path, text, nil)
		if err == nil {
			all[file.Module.Mod.Path] = released{path: file.Module.Mod.Path, dir: dir, file: file}
		}
		return err
	})
	for len(all) > 0 && err == nil {
		before := len(all)
		for path, m := range all {
			if !slices.ContainsFunc(m.file.Require, func(q *modfile.Require) bool { _, later := all[q.Mod.Path]; return later }) {
				r.modules = append(r.modules, m)
				delete(all, path)
			}
		}
		if len(all) == before {
			err = errors.New("the modules require each other in a circle")
		}
	}
	return err
}

// pin removes the replace directives of m, and makes m require the other idem modules at the
// release version.
func (r *release) pin(ctx context.Context, m released, environ []string) error {
	for _, replaced := range slices.Clone(m.file.Replace) {
		if err := m.file.DropReplace(replaced.Old.Path, replaced.Old.Version); err != nil {
			return err
		}
	}
	for _, q := range slices.Clone(m.file.Require) {
		if q.Mod.Path == rootPath || strings.HasPrefix(q.Mod.Path, rootPath+"/") {
			if err := m.file.AddRequire(q.Mod.Path, r.version); err != nil {
				return err
			}
		}
	}
	m.file.Cleanup()
	text, err := m.file.Format()
	if err != nil {
		return err
	}
	dir := filepath.Join(r.tree, filepath.FromSlash(m.dir))
	if err := os.WriteFile(filepath.Join(dir, "go.mod"), text, 0o600); err != nil {
		return err
	}
	_, err = output(ctx, dir, environ, "go", "mod", "tidy") // adds the checksums of the other modules
	return err
}

// addLicense copies the license of the repository into a module. Otherwise the go command adds it when it downloads
// the module, and the checksum differs from the one that pin writes into the go.sum files of other modules.
func (r *release) addLicense(m released) error {
	text, err := os.ReadFile(filepath.Join(r.tree, "LICENSE"))
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(r.tree, filepath.FromSlash(m.dir), "LICENSE"), text, 0o600) //nolint:gosec // in a folder of our own
}

// publish puts a module into the proxy (https://go.dev/ref/mod#goproxy-protocol).
func (r *release) publish(m released) error {
	dir := filepath.Join(r.tree, filepath.FromSlash(m.dir))
	to := filepath.Join(r.proxy, filepath.FromSlash(m.path), "@v")
	if err := os.MkdirAll(to, 0o750); err != nil {
		return err
	}
	mod, err := os.ReadFile(filepath.Join(dir, "go.mod")) //nolint:gosec // a file of the repository
	if err != nil {
		return err
	}
	info, err := json.Marshal(map[string]any{"Version": r.version, "Time": time.Now().UTC()})
	if err != nil {
		return err
	}
	archive, err := os.Create(filepath.Join(to, r.version+".zip")) //nolint:gosec // in a folder of our own
	if err != nil {
		return err
	}
	return errors.Join(
		zip.CreateFromDir(archive, module.Version{Path: m.path, Version: r.version}, dir), archive.Close(),
		os.WriteFile(filepath.Join(to, r.version+".mod"), mod, 0o600), //nolint:gosec // in a folder of our own
		os.WriteFile(filepath.Join(to, r.version+".info"), info, 0o600),
		os.WriteFile(filepath.Join(to, "list"), []byte(r.version+"\n"), 0o600),
	)
}

// forget deletes the copies of the modules that the go command has cached. Otherwise another attempt at the same
// release would use the stale copies.
func (r *release) forget(ctx context.Context) error {
	cache, err := output(ctx, r.dir, nil, "go", "env", "GOMODCACHE")
	for _, m := range r.modules {
		path := filepath.FromSlash(m.path)
		kept, _ := filepath.Glob(filepath.Join(cache, "cache", "download", path, "@v", r.version+".*")) // the pattern is valid
		source := filepath.Join(cache, path+"@"+r.version)
		_ = filepath.WalkDir(source, func(path string, _ os.DirEntry, _ error) error { return os.Chmod(path, 0o700) }) //nolint:gosec // to delete it
		for _, file := range append(kept, source) {
			err = errors.Join(err, os.RemoveAll(file))
		}
	}
	return err
}
