package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/apps/compose/projectdir"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

// path resolves a path of this machine. A tenant can have a claim state any path, so the project is never taken from
// that: it is what this machine's daemon knows, or -n, or that of the working directory.
func (r resolver) path(arg string) (none alias.Match, _ error) {
	path, err := filepath.Abs(arg)
	if err != nil {
		return none, err
	}
	folders, unasked := folder.Machine(dataDir()).List(r.command.Context())
	if e, sub, err := folderAt(folders, path, r.flag()); !errors.Is(err, errNoFolder) {
		return alias.Match{Claim: alias.Claim{Namespace: e.Namespace, Name: e.Claim, Folder: e.Path, File: e.File}, Path: sub}, err
	}
	namespace, dir, relative := r.flag(), projectDirectory(), arg
	if dir != "" {
		if relative, err = filepath.Rel(dir, path); err == nil && namespace == "" {
			namespace, err = projectNamespace(r.command.Context(), dir)
		}
	}
	switch {
	case err != nil:
		return none, err
	case namespace != "" && !alias.IsPath(relative):
		return r.in(namespace, "./"+relative, path)
	case namespace != "":
		return r.in(namespace, relative, path)
	}
	err = fmt.Errorf("%q is not a claim, nor in a live folder that is known here: run this in the project's directory, "+
		"or write PROJECT/./PATH, as `rookery volumes` lists it", arg)
	if errors.Is(unasked, os.ErrPermission) {
		err = fmt.Errorf("%w. Root knows the folders of this machine", err)
	}
	for _, e := range folders {
		if folder.Contains(path, e.Path) {
			err = fmt.Errorf("%w\n  %s", err, printable.Line(alias.Quote(e.Path)))
		}
	}
	return none, err
}

// borrowedPath resolves a path that a project has in another's folder. Only an administrator can have recorded that. The
// project's own claim for it, if it has one, is from before.
func borrowedPath(ctx context.Context, namespace string, refs []string) (none alias.Match, is bool, _ error) {
	api, err := dialAPI()
	if err != nil || !alias.IsPath(refs[0]) {
		return none, false, nil // a verb that needs the cluster says so
	}
	record, err := api.CoreV1().ConfigMaps(namespace).Get(ctx, projectdir.SiteName, metav1.GetOptions{ResourceVersion: "0"})
	if apierrors.IsNotFound(err) {
		return none, false, nil
	} else if err != nil {
		return none, false, fmt.Errorf("read which folders project %s has: %w", namespace, err)
	}
	m, is := borrowedIn(projectdir.SiteOf(record).Folders, refs)
	return m, is, nil
}

func borrowedIn(recorded compose.Folders, refs []string) (none alias.Match, is bool) {
	for _, ref := range refs {
		for source, f := range recorded.Sources {
			if filepath.IsAbs(ref) {
				source = filepath.Join(f.Path, f.Sub)
			}
			if sub, err := filepath.Rel(source, ref); f.Borrowed != "" && err == nil && filepath.IsLocal(sub) {
				namespace, name := claimref.Split(f.Borrowed, "")
				inClaim := strings.TrimPrefix(filepath.Join("/", f.Sub, sub), "/")
				return alias.Match{Claim: alias.Claim{Namespace: namespace, Name: name, Folder: f.Path}, Path: inClaim}, true
			}
		}
	}
	return none, false
}

var errNoFolder = errors.New("it is in no live folder of this machine")

// folderAt chooses among the folders of a namespace, or of all, and returns the way from there to an absolute path. One
// that is attached comes before those of a project's former names, and those that have become parts of it.
func folderAt(all []folder.Entry, path, namespace string) (none folder.Entry, sub string, _ error) {
	all = slices.DeleteFunc(slices.Clone(all), func(e folder.Entry) bool {
		merged := e.State != folder.Attached && slices.ContainsFunc(all, func(outer folder.Entry) bool {
			return outer.State == folder.Attached && outer.Path != e.Path && folder.Contains(outer.Path, e.Path)
		})
		return merged || namespace != "" && e.Namespace != namespace
	})
	path = followUpTo(all, path)
	var found []folder.Entry
	for _, e := range all {
		switch {
		case !folder.Contains(e.Path, path):
		case len(found) == 0 || e.Path == found[0].Path:
			found = append(found, e)
		case len(e.Path) > len(found[0].Path):
			found = []folder.Entry{e}
		}
	}
	if attached := slices.DeleteFunc(slices.Clone(found), func(e folder.Entry) bool { return e.State != folder.Attached }); len(attached) > 0 {
		found = attached
	}
	switch len(found) {
	case 0:
		return none, "", errNoFolder
	case 1:
		return found[0], strings.TrimPrefix(path[len(found[0].Path):], "/"), nil
	}
	return none, "", fmt.Errorf("the projects %s and %s both have a volume for %s: choose one with -n",
		found[0].Namespace, found[1].Namespace, path)
}

// followUpTo follows the symlinks of a path until it is in a folder. Those in there are a container's.
func followUpTo(folders []folder.Entry, path string) string {
	at := "/"
	for name := range strings.SplitSeq(path, "/") {
		inside := slices.ContainsFunc(folders, func(e folder.Entry) bool { return folder.Contains(e.Path, at) })
		if at = filepath.Join(at, name); inside {
			continue
		}
		if resolved, err := filepath.EvalSymlinks(at); err == nil { // else it is deleted, or its volume away
			at = resolved
		}
	}
	return at
}

// composeFiles are the names by which Compose finds a project.
func composeFiles() []string {
	return []string{"compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml"}
}

// projectDirectory is the working directory, or the next one above it, that has a Compose file; "": there is none.
func projectDirectory() string {
	dir, err := os.Getwd()
	for ; err == nil; dir = filepath.Dir(dir) {
		if slices.ContainsFunc(composeFiles(), func(name string) bool { _, err := os.Stat(filepath.Join(dir, name)); return err == nil }) {
			return dir
		} else if dir == "/" {
			break
		}
	}
	return ""
}

// projectNamespace asks Compose, since variables and several files have a say in a project's name.
func projectNamespace(ctx context.Context, dir string) (string, error) {
	var project struct{ Name string }
	var said bytes.Buffer
	self, err := os.Executable()
	if err != nil {
		return "", err
	}
	cmd := exec.CommandContext(ctx, self, composeVerb, "config", "--format=json", "--no-env-resolution")
	cmd.Args[0], cmd.Dir, cmd.Stderr = "rookery", dir, &said
	out, err := cmd.Output()
	if err == nil {
		err = json.Unmarshal(out, &project)
	}
	if err != nil {
		return "", fmt.Errorf("the project in %s cannot be read, so name it with -n: %s (%w)", dir, printable.Line(strings.TrimSpace(said.String())), err)
	}
	return alias.Namespace(project.Name), nil
}
