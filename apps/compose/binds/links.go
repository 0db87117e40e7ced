package binds

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/moby/sys/mountinfo"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/volume/exposed"
)

// Exposed returns the directories out of which no link may lead a project. Without the peer's data directory, only
// mounted volumes are known. In one that has the Compose file, the user makes links too: those may lead to the
// [compose.LinkTargets], or without these anywhere.
func Exposed(project *types.Project, dataDir string) (exposed.Dirs, error) {
	dirs, err := exposed.Read(dataDir)
	if err != nil {
		return nil, err
	}
	mounts, err := mountinfo.GetMounts(mountinfo.FSTypeFilter("fuse.rookery"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // the jail of Sources has no /proc
		return nil, fmt.Errorf("list the mounted volumes: %w", err)
	}
	for _, m := range mounts {
		dirs = append(dirs, exposed.Dir{Path: m.Mountpoint})
	}
	// The project's own may have been written under Docker, under another name, or on another machine.
	for _, s := range Sources(project, func(string) bool { return dataDir == "" }) {
		if s.Written && !filepath.IsAbs(s.Key) {
			dirs = append(dirs, exposed.Dir{Path: Followed(s.Path)})
		}
	}
	if len(project.ComposeFiles) > 0 && filepath.IsAbs(project.ComposeFiles[0]) {
		home := Followed(filepath.Dir(project.ComposeFiles[0]))
		targets, reviewed := project.Extensions[compose.LinkTargets].([]string)
		dirs = slices.DeleteFunc(dirs, func(d exposed.Dir) bool {
			return folder.Contains(d.Path, home) && (!reviewed || d.Since.IsZero())
		})
		for i := range dirs {
			if folder.Contains(dirs[i].Path, home) {
				dirs[i].Targets = targets
			}
		}
	}
	return dirs, nil
}

// Followed is a path without any of its links. A loop stays as it is, and fails where it is used.
func Followed(path string) string {
	if resolved, _, err := exposed.Dirs(nil).Resolve(path); err == nil {
		return resolved
	}
	return path
}

// CheckLinks fails if a link leads one of the paths that a project's services name out of dirs.
func CheckLinks(project *types.Project, dirs exposed.Dirs) error {
	if len(dirs) == 0 {
		return nil
	}
	for _, name := range project.ServiceNames() {
		paths := pathsOf(project, project.Services[name])
		for _, key := range slices.Sorted(maps.Keys(paths)) {
			for _, path := range slices.DeleteFunc(paths[key], func(path string) bool { return !filepath.IsAbs(path) }) {
				if _, _, err := dirs.Resolve(path); err != nil {
					return fmt.Errorf("services.%s.%s: %w", name, key, err)
				}
			}
		}
	}
	return nil
}

// pathsOf returns what a service names on this machine, by key. What is not absolute is no path. The node agent checks
// the absolute sources of mounts, which may be another peer's.
func pathsOf(project *types.Project, s types.ServiceConfig) map[string][]string {
	all := map[string][]string{"label_file": slices.Clone(s.LabelFiles)}
	add := func(key string, paths ...string) { all[key] = append(all[key], paths...) }
	if s.Develop != nil {
		for _, trigger := range s.Develop.Watch {
			add("develop.watch", trigger.Path)
		}
	}
	for _, mount := range s.Volumes {
		if !filepath.IsAbs(Key(project, mount)) {
			add("volumes", mount.Source)
		}
	}
	for _, file := range s.EnvFiles {
		add("env_file", file.Path)
	}
	for _, hook := range s.PreStart {
		for _, file := range hook.EnvFiles {
			add("pre_start", file.Path)
		}
	}
	for _, use := range s.Secrets {
		add("secrets", project.Secrets[use.Source].File)
	}
	for _, use := range s.Configs {
		add("configs", project.Configs[use.Source].File)
	}
	if b := s.Build; b != nil {
		add("build", b.Context, b.Dockerfile, b.Context+"/"+b.Dockerfile)
		for _, context := range b.AdditionalContexts {
			add("build", strings.TrimPrefix(context, "oci-layout://"))
		}
		for _, use := range b.Secrets {
			add("build", project.Secrets[use.Source].File)
		}
		for _, key := range b.SSH {
			add("build", key.Path)
		}
	}
	return all
}
