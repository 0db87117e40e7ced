package develop

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/moby/patternmatcher"
	"github.com/moby/patternmatcher/ignorefile"

	"github.com/rundigitalplatform/rookery/api/folder"
)

// transient matches Git's directory, and the files that JetBrains' editors, Emacs, Vim, Kate and Go leave for a moment.
const transient = `**/.git **/.idea **/*___jb_old___ **/*___jb_tmp___ **/.#* **/#*# **/4913 **/*~ **/.*.sw[pxon]
	**/.*.kate-swp **/*-go-tmp-umask`

// rule is one entry of a service's develop.watch.
type rule struct {
	types.Trigger
	service string
	include *patterns // nil: all
	ignore  []*patterns
	// mounted are the sources of the service's bind mounts. The container has what is in them without a copy.
	mounted []string
}

// rulesOf returns the rules of a service, without those that have nothing to do.
func rulesOf(s types.ServiceConfig, o Options) (rules []*rule, _ error) {
	if s.Develop == nil {
		return nil, nil
	}
	unbuilt, err := dockerignore(s.Build, o.Resolve)
	if err != nil {
		return nil, err
	}
	var mounted []string
	for _, mount := range s.Volumes {
		if mount.Type == types.VolumeTypeBind {
			source, err := o.Resolve(mount.Source)
			if err != nil {
				return nil, err
			}
			mounted = append(mounted, source)
		}
	}
	for _, trigger := range s.Develop.Watch {
		r := &rule{Trigger: trigger, service: s.Name, ignore: slices.Clone(unbuilt), mounted: mounted}
		if err := r.complete(s, o); err != nil {
			return nil, err
		}
		if r.onlyFollowsCopies() && r.isMounted(r.Path) {
			o.Warn(fmt.Sprintf("service %s: %s is also a bind mount, and is not watched", s.Name, r.Path))
			continue
		}
		rules = append(rules, r)
	}
	return rules, nil
}

// complete checks the trigger, and compiles its patterns.
func (r *rule) complete(s types.ServiceConfig, o Options) (err error) {
	switch {
	case r.Action == types.WatchActionRebuild && s.Build == nil:
		return errors.New("the action rebuild needs the key build: add that, or use sync or restart")
	case r.Action == types.WatchActionRebuild && o.NoBuild:
		return errors.New("the action rebuild cannot do without builds: leave out --no-build")
	case r.Action == types.WatchActionSyncExec && len(r.Exec.Command) == 0:
		return errors.New("the action sync+exec needs exec.command: add that, or use sync")
	}
	if r.Extensions["x-initialSync"] == true && !r.InitialSync {
		r.InitialSync = true
		o.Warn(fmt.Sprintf("service %s: x-initialSync is deprecated: write initial_sync", s.Name))
	}
	if r.Exec.Privileged {
		o.Warn(fmt.Sprintf("service %s: exec.privileged has no effect: a command has its container's privileges", s.Name))
	}
	if r.Path, err = o.Resolve(r.Path); err != nil {
		return err
	}
	if len(r.Include) > 0 {
		if r.include, err = compile(r.Path, r.Include); err != nil {
			return fmt.Errorf("include: %w", err)
		}
	}
	for _, lines := range [][]string{strings.Fields(transient), r.Ignore} {
		ignore, err := compile(r.Path, lines)
		if err != nil {
			return fmt.Errorf("ignore: %w", err)
		}
		r.ignore = append(r.ignore, ignore)
	}
	return nil
}

// dockerignore returns the patterns of a build's ignore file, if it has one.
func dockerignore(build *types.BuildConfig, resolve func(string) (string, error)) ([]*patterns, error) {
	if build == nil || !filepath.IsAbs(build.Context) { // or it is remote
		return nil, nil
	}
	context, err := resolve(build.Context)
	if err != nil {
		return nil, err
	}
	for _, name := range []string{build.Dockerfile + ".dockerignore", ".dockerignore"} {
		if !filepath.IsAbs(name) {
			name = filepath.Join(context, name)
		}
		file, err := os.Open(name)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return nil, err
		}
		defer file.Close()
		lines, err := ignorefile.ReadAll(file)
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", name, err)
		}
		if slices.Contains(lines, "*") { // a list of what the build needs; Docker Compose then ignores nothing
			return nil, nil
		}
		ignore, err := compile(context, lines)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		return []*patterns{ignore}, nil
	}
	return nil, nil
}

func (r *rule) onlyFollowsCopies() bool {
	return r.Action == types.WatchActionSync || r.Action == types.WatchActionSyncRestart
}

func (r *rule) isMounted(file string) bool {
	return slices.ContainsFunc(r.mounted, func(source string) bool { return folder.Contains(source, file) })
}

// matches tells whether a change of a file sets the rule off.
func (r *rule) matches(file string) bool {
	return folder.Contains(r.Path, file) && !(r.onlyFollowsCopies() && r.isMounted(file)) &&
		(r.include == nil || r.include.match(file)) &&
		!slices.ContainsFunc(r.ignore, func(p *patterns) bool { return p.match(file) })
}

// needs tells whether a directory has to be watched: it may hold a match, or is on the way to the rule's path.
func (r *rule) needs(dir string) bool {
	return folder.Contains(dir, r.Path) || folder.Contains(r.Path, dir) && !(r.onlyFollowsCopies() && r.isMounted(dir)) &&
		!slices.ContainsFunc(r.ignore, func(p *patterns) bool { return p.matchAllIn(dir) })
}

// target is where a file that matches is copied to; "" if it is not.
func (r *rule) target(file string) string {
	if !r.onlyFollowsCopies() && r.Action != types.WatchActionSyncExec || r.isMounted(file) {
		return ""
	}
	return path.Join("/", r.Target, strings.TrimPrefix(file, r.Path))
}

// patterns are in the syntax of .dockerignore, and relative to a directory. They are not for concurrent use.
type patterns struct {
	dir     string
	matcher *patternmatcher.PatternMatcher
}

func compile(dir string, lines []string) (*patterns, error) {
	var relative []string
	for _, line := range lines {
		pattern, except := strings.CutPrefix(strings.TrimSpace(line), "!")
		if pattern = filepath.Clean(strings.TrimPrefix(pattern, dir+"/")); except {
			pattern = "!" + pattern
		}
		relative = append(relative, pattern)
	}
	matcher, err := patternmatcher.New(relative)
	for _, pattern := range relative { // the library compiles each at its first use
		if err == nil {
			_, err = patternmatcher.MatchesOrParentMatches("x", []string{strings.TrimPrefix(pattern, "!")})
		}
	}
	return &patterns{dir, matcher}, err
}

func (p *patterns) match(file string) bool {
	name, err := filepath.Rel(p.dir, file)
	if err != nil || name == "." || !filepath.IsLocal(name) {
		return false
	}
	matches, _ := p.matcher.MatchesOrParentMatches(name) // compile has tried each pattern
	return matches
}

// matchAllIn tells whether a directory matches, and no exception can be about a file in it.
func (p *patterns) matchAllIn(dir string) bool {
	return p.match(dir) && !slices.ContainsFunc(p.matcher.Patterns(), func(e *patternmatcher.Pattern) bool {
		fixed := e.String()[:strings.IndexAny(e.String()+"*", `*?[\`)]
		fixed = filepath.Join(p.dir, filepath.Dir(fixed))
		return e.Exclusion() && (folder.Contains(dir, fixed) || strings.Contains(e.String(), "*") && folder.Contains(fixed, dir))
	})
}
