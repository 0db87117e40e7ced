package projectdir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/internal/printable"
)

// UnstoredKey of the Secret [compose.FilesName] has [Unstored] as JSON. Earlier versions do not write it.
const UnstoredKey = "unstored.json"

// maxNames bounds the names of [Unstored]: they are for one sentence.
const maxNames = 40

// Unstored is what a project's directory had at its last `up` beside the stored files and the live folders. No backup
// has it.
type Unstored struct {
	Names []string `json:"names,omitempty"` // paths in the directory; that of a directory ends in a slash
	More  int      `json:"more,omitempty"`  // how many others there were
	// DotEnv: .env is stored without its comments, or without some of its variables.
	DotEnv bool `json:"dotEnv,omitempty"`
}

// FindUnstored looks through a project's directory, which has the path at. It enters only the directories that have a
// stored file or a live folder.
func FindUnstored(dir fs.FS, at string, stored compose.Files, folders compose.Folders) (u Unstored, _ error) {
	covered := liveIn(at, folders)
	if slices.ContainsFunc(covered, func(name string) bool { return folder.Contains(filepath.Join(at, name), at) }) {
		return u, nil
	}
	if env, has := stored.Find(dotEnv); has && !slices.Contains(covered, dotEnv) {
		u.DotEnv = mayHaveMore(dir, env.Text)
	}
	for _, f := range stored.Files {
		covered = append(covered, f.Name)
	}
	err := u.add(dir, ".", covered)
	return u, err
}

// liveIn returns the live folders by their paths from a directory, as the files name them and as they resolve.
func liveIn(at string, folders compose.Folders) (names []string) {
	for source, f := range folders.Sources {
		if folders.Mode != compose.LiveFolders || f.Stays != "" {
			continue
		}
		for _, live := range []string{source, f.Path} {
			if name, err := filepath.Rel(at, live); err == nil {
				live = name
			}
			if live != "" {
				names = append(names, path.Clean(live))
			}
		}
	}
	return names
}

// mayHaveMore is false if a directory's .env is known to have no comment and no variable that the stored one lacks.
func mayHaveMore(dir fs.FS, stored string) bool {
	info, err := fs.Lstat(dir, dotEnv)
	if err != nil || !info.Mode().IsRegular() { // a pipe gives its text once
		return !errors.Is(err, fs.ErrNotExist)
	}
	text, err := fs.ReadFile(dir, dotEnv)
	return err != nil || hasMore(string(text), stored)
}

func hasMore(file, stored string) bool {
	names, _ := variablesOf(file)
	_, kept := variablesOf(stored)
	lacked := func(name string) bool { return !kept[name].set }
	return slices.ContainsFunc(names, lacked) || strings.Count(file, "#") > strings.Count(stored, "#")
}

func (u *Unstored) add(dir fs.FS, sub string, covered []string) error {
	entries, err := fs.ReadDir(dir, sub)
	for _, e := range entries {
		name := path.Join(sub, e.Name())
		switch {
		case slices.Contains(covered, name):
		case slices.ContainsFunc(covered, func(c string) bool { return strings.HasPrefix(c, name+"/") }):
			err = errors.Join(err, u.add(dir, name, covered))
		case len(u.Names) == maxNames:
			u.More++
		case e.IsDir():
			u.Names = append(u.Names, name+"/")
		default:
			u.Names = append(u.Names, name)
		}
	}
	return err
}

// JSON is the value of [UnstoredKey].
func (u Unstored) JSON() []byte {
	text, _ := json.Marshal(u) // strings and numbers cannot fail
	return text
}

// Omitted names, on one printable line, what the project's directory had beside its Files and Folders; "": nothing.
func (p Project) Omitted() string {
	var u Unstored
	if !p.storedFromDirectory {
		return ""
	} else if json.Unmarshal(p.unstored, &u) != nil {
		return "any other file in its directory, and the comments and unused variables of " + dotEnv
	}
	names := slices.DeleteFunc(u.Names, func(name string) bool { return slices.Contains(p.fromObjects, name) })
	if u.More > 0 {
		names = append(names, fmt.Sprintf("%d more files", u.More))
	}
	if u.DotEnv {
		names = append(names, "the comments and unused variables of "+dotEnv)
	}
	return printable.Short(strings.Join(names, ", "), 4000)
}
