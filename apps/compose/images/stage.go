package images

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/thread"
)

// stage replaces the paths that a container could redirect, since Podman opens them by name: a directory by a mount that
// only this thread and its children see, and a file by a copy.
func (r *recipe) stage(with func(path string, use func(name string) error) error) error {
	dockerfile, err := r.dockerfile()
	dir, unmade := os.MkdirTemp(r.scratch, "staged-")
	s := stager{with: with, dir: dir, err: cmp.Or(err, unmade)}
	build, project := *r.service.Build, *r.project
	build.SSH, project.Secrets, r.contexts = slices.Clone(build.SSH), maps.Clone(project.Secrets), maps.Clone(r.contexts)
	if inside, is := strings.CutPrefix(dockerfile, build.Context+"/"); is && r.overSocket {
		build.Dockerfile = inside // podman would add a copy to the context that it sends
	} else if build.Dockerfile = s.path(dockerfile); build.Dockerfile != dockerfile {
		for _, suffix := range []string{".containerignore", ".dockerignore"} {
			if _, err := os.Stat(dockerfile + suffix); err == nil {
				s.put(dockerfile+suffix, build.Dockerfile+suffix)
			}
		}
	}
	build.Context = s.path(build.Context)
	for name, context := range r.contexts {
		r.contexts[name] = s.path(context)
	}
	for i, key := range build.SSH {
		build.SSH[i].Path = s.path(key.Path)
	}
	for _, use := range build.Secrets {
		if secret, has := r.project.Secrets[use.Source]; has {
			secret.File = s.path(secret.File)
			project.Secrets[use.Source] = secret
		}
	}
	r.service.Build, r.project = &build, &project
	return s.err
}

// stager does nothing after its first error.
type stager struct {
	with  func(path string, use func(name string) error) error
	dir   string
	count int
	err   error
}

func (s *stager) path(path string) string {
	s.count++
	return s.put(path, filepath.Join(s.dir, strconv.Itoa(s.count)))
}

// put returns target, or path if that needs no staging.
func (s *stager) put(path, target string) string {
	if s.err != nil || !filepath.IsAbs(path) {
		return path
	}
	err := s.with(path, func(name string) error {
		if name == path {
			target = path
			return nil
		}
		content, err := os.ReadFile(name)
		if !errors.Is(err, unix.EISDIR) {
			return cmp.Or(err, os.WriteFile(target, content, 0o600))
		}
		if err := cmp.Or(os.Mkdir(target, 0o700), thread.UnshareMounts()); err != nil {
			return err
		}
		// Only what was opened in the new namespace can be mounted there.
		return s.with(path, func(name string) error { return unix.Mount(name, target, "", unix.MS_BIND|unix.MS_REC, "") })
	})
	if err != nil {
		s.err = fmt.Errorf("read %s: %w", path, err)
	}
	return target
}
