package main

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strconv"
	"strings"
	"time"

	"golang.org/x/mod/module"
	"golang.org/x/mod/semver"
)

// check returns an error if a released module requires a commit that lacks changes of the required module. The modules
// use each other's internal packages, so only the same code is known to fit.
func (r *repository) check(ctx context.Context) error {
	var problems []error
	for _, q := range r.requirements() {
		if q.by.released() && r.outdated(ctx, q) {
			problems = append(problems, fmt.Errorf("%s requires %s %s, which is too old or not on this branch: commit, then run `make pin`",
				q.by.dir, q.of.file.Module.Mod.Path, q.version))
		}
	}
	return errors.Join(problems...)
}

func (r *repository) outdated(ctx context.Context, q requirement) bool {
	revision, err := module.PseudoVersionRev(q.version)
	if err != nil {
		revision = q.of.tag(q.version)
	}
	if _, err := r.git(ctx, "merge-base", "--is-ancestor", revision, "HEAD"); err != nil {
		return true
	}
	_, err = r.git(ctx, append([]string{"diff", "--quiet", revision, "HEAD", "--"}, r.sources(q.of)...)...)
	return err != nil
}

// sources returns the pathspecs of the files of m that programs are built from.
func (r *repository) sources(m *goModule) []string {
	specs := []string{":!*_test.go", ":!*/testdata/*", ":!examples", ":!scripts", ":!internal/testenv"}
	for _, name := range []string{"go.mod", "*.go", "*.sql", "*.lua", "*/assets/*"} {
		specs = append(specs, path.Join(m.dir, name))
	}
	for _, other := range r.modules {
		if other != m && (m.dir == "." || strings.HasPrefix(other.dir, m.dir+"/")) {
			specs = append(specs, ":!"+other.dir)
		}
	}
	return specs
}

// pin commits requirements of the latest code. That changes the go.mod of modules that others require in turn, so it
// can take several commits.
func (r *repository) pin(ctx context.Context) error {
	for range r.modules {
		changed := false
		for _, q := range r.requirements() {
			if !r.outdated(ctx, q) {
				continue
			}
			version, err := r.versionOfHead(ctx, q.of)
			if err == nil {
				err = r.require(q, version)
			}
			if err != nil {
				return err
			}
			changed = true
		}

		if !changed {
			return nil
		}
		if _, err := r.git(ctx, "commit", "--all", "--message", "Make the modules require each other's latest code"); err != nil {
			return err
		}
	}
	return errors.New("the modules require each other in a circle")
}

// versionOfHead returns the pseudo-version that the go command gives to m at HEAD.
func (r *repository) versionOfHead(ctx context.Context, m *goModule) (string, error) {
	tags, err := r.git(ctx, "tag", "--merged", "HEAD", "--list", m.tag("v*"))
	if err != nil {
		return "", err
	}
	latest := ""
	for tag := range strings.FieldsSeq(tags) {
		if version := path.Base(tag); semver.Compare(version, latest) > 0 {
			latest = version
		}
	}

	head, err := r.git(ctx, "log", "-1", "--format=%H %ct")
	if err != nil {
		return "", err
	}
	hash, committed, _ := strings.Cut(head, " ")
	seconds, err := strconv.ParseInt(committed, 10, 64)
	return module.PseudoVersion(semver.Major(latest), latest, time.Unix(seconds, 0), hash[:12]), err
}
