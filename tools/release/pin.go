package main

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/mod/module"
	"golang.org/x/mod/semver"
)

// check returns an error if a released module requires a commit that lacks changes of the required
// module. The modules use each other's internal packages, so only the same code is known to fit.
func (r *repository) check(ctx context.Context) error {
	var problems []error
	for _, q := range r.requirements() {
		if r.outdated(ctx, q) {
			problems = append(problems, fmt.Errorf("%s requires %s %s, which is too old or not on this branch: commit, then run `make pin`",
				q.by.dir, q.of.file.Module.Mod.Path, q.version))
		}
	}
	return errors.Join(problems...)
}

// outdated reports whether the required version has other code than HEAD, or cannot be installed.
func (r *repository) outdated(ctx context.Context, q requirement) bool {
	revision := q.revision()
	if !r.contains(ctx, revision) {
		return true
	}
	if _, err := r.git(ctx, append([]string{"diff", "--quiet", revision, "HEAD", "--"}, r.sources(q.of)...)...); err != nil {
		return true
	}

	then, err := r.moduleAt(ctx, revision, q.of.dir)
	if err != nil || !slices.Equal(r.needs(then), r.needs(q.of)) {
		return true
	}

	// The go command takes the highest of the required versions. So the required module may itself
	// require older commits, if they exist.
	return slices.ContainsFunc(r.requirementsOf(then), func(older requirement) bool { return !r.contains(ctx, older.revision()) })
}

// revision returns the name that git has for the required version.
func (q requirement) revision() string {
	if commit, err := module.PseudoVersionRev(q.version); err == nil {
		return commit
	}
	return q.of.tag(q.version)
}

// contains reports whether the revision is a part of the current branch.
func (r *repository) contains(ctx context.Context, revision string) bool {
	_, err := r.git(ctx, "merge-base", "--is-ancestor", revision, "HEAD")
	return err == nil
}

// needs returns what the go.mod of m asks of its users, without the versions of the repository's
// own modules.
func (r *repository) needs(m *goModule) (needs []module.Version) {
	if m.file.Go != nil {
		needs = append(needs, module.Version{Path: "go", Version: m.file.Go.Version})
	}
	for _, required := range m.file.Require {
		need := required.Mod
		if r.module(need.Path) != nil {
			need.Version = ""
		}
		needs = append(needs, need)
	}
	return needs
}

// sources returns the pathspecs of the files of m that programs are built from.
func (r *repository) sources(m *goModule) []string {
	specs := []string{":!*_test.go", ":!*/testdata/*", ":!examples", ":!scripts", ":!internal/testenv"}
	for _, name := range []string{"*.go", "*.sql", "*.lua", "*/assets/*"} {
		specs = append(specs, path.Join(m.dir, name))
	}
	for _, other := range r.modules {
		if other != m && (m.dir == "." || strings.HasPrefix(other.dir, m.dir+"/")) {
			specs = append(specs, ":!"+other.dir)
		}
	}
	return specs
}

// pin commits that the released modules require each other at HEAD, unless no requirement is outdated.
//
// A second commit follows only if a go.mod at HEAD names a version that does not exist, as that of
// a new module does. Other modules cannot require such a file.
func (r *repository) pin(ctx context.Context) error {
	for range r.modules {
		requirements := r.requirements()
		if !slices.ContainsFunc(requirements, func(q requirement) bool { return r.outdated(ctx, q) }) {
			return nil
		}

		for _, q := range requirements {
			version, err := r.versionOfHead(ctx, q.of)
			if err != nil {
				return err
			}
			if err := r.require(q, version); err != nil {
				return err
			}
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
