package projectdir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/api/compose"
)

// Edit is a change of a project's stored files that an administrator has made in the console.
type Edit struct {
	Before, After compose.Files
}

// Apply makes an edit in the registered directory; with dryRun it only checks it. It writes nothing unless each file
// that changes, and the first Compose file, are there as they were before the edit. It follows no symlink, deletes no
// file, and keeps owners and modes. A new file belongs to the owner of its directory.
func (r Registration) Apply(e Edit, dryRun bool) error {
	if err := cmp.Or(e.Before.Validate(), e.After.Validate(), e.checkSelection()); err != nil {
		return err
	}
	dir, err := openTree(r.Resolved)
	if err != nil {
		return err
	}
	defer dir.close()
	var changes []replacement
	for _, name := range e.names() {
		found, err := dir.read(name)
		if err != nil {
			return err
		}
		text, err := r.edited(e, name, found)
		if err != nil {
			return err
		}
		if text != found.text || !found.exists && name != dotEnv {
			changes = append(changes, replacement{name: name, old: found, text: text, newMode: e.modeOf(name)})
		}
	}
	for _, c := range changes {
		if dryRun {
			break
		} else if err := dir.replace(c); err != nil {
			return fmt.Errorf("write %s: %w", c.name, err)
		}
	}
	return nil
}

// checkSelection fails if Compose would not read the same files in the directory as in the console.
func (e Edit) checkSelection() error {
	isOverride := func(name string) bool { return strings.Contains(name, "compose.override.") }
	kept := slices.DeleteFunc(slices.Clone(e.After.Compose), func(name string) bool {
		return isOverride(name) && !slices.Contains(e.Before.Compose, name)
	})
	if len(kept) == 0 || !slices.Equal(kept, e.Before.Compose) || !slices.Equal(e.After.Profiles, e.Before.Profiles) {
		return errors.New("the edit changes which Compose files or profiles the project has")
	}
	return nil
}

// names are the files that change, and the first Compose file, by which the directory is known to be the project's.
func (e Edit) names() []string {
	names := []string{e.Before.Compose[0]}
	for _, f := range append(slices.Clone(e.After.Files), compose.File{Name: dotEnv}) {
		before, had := e.Before.Find(f.Name)
		after, has := e.After.Find(f.Name)
		if (had != has || before.Text != after.Text) && !slices.Contains(names, f.Name) {
			names = append(names, f.Name)
		}
	}
	return names
}

// edited returns the text that a file of the directory is to have.
func (r Registration) edited(e Edit, name string, found foundFile) (string, error) {
	before, had := e.Before.Find(name)
	after, _ := e.After.Find(name)
	switch {
	case name == dotEnv && r.OtherEnvFile:
		return "", fmt.Errorf("the project's variables came from another file than %s", dotEnv)
	case found.exists == had && found.text == before.Text, found.exists && found.text == after.Text:
		return after.Text, nil
	case name == dotEnv:
		return editVariables(found.text, before.Text, after.Text)
	case !had:
		return "", fmt.Errorf("it has another %s already", name)
	}
	return "", fmt.Errorf("its %s is not the one that the last `up` stored", name)
}

// modeOf is the mode of a file that the edit adds.
func (e Edit) modeOf(name string) fs.FileMode {
	f, _ := e.After.Find(name)
	return declarationsOf(e.After).modeOf(f)
}
