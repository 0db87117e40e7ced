package fetch

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/go-git/go-git/v5/plumbing/format/gitignore"
)

// The limits of one version, both as it is downloaded and as it is unpacked. They are far above any repository of
// manifests, and keep a mistake from filling the disk.
const (
	maxBytes   = 512 << 20
	maxEntries = 100_000
	maxName    = 1024
)

// ignoreFile lists what is not rendered, in the syntax of .gitignore.
const ignoreFile = ".sourceignore"

// tree writes foreign files into a directory, and nowhere else.
type tree struct {
	root           *os.Root
	bytes, entries int64 // left
	links          []entry
	omitted        []entry
}

// entry is a link with its target, or something that was left out with the reason.
type entry struct{ name, text string }

// fill has write make a tree in dir, of which the part below used has to be whole. After an error dir is empty.
func fill(dir, used string, write func(*tree) error) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	t := &tree{root: root}
	t.reset()
	if err = write(t); err == nil {
		err = t.finish(used)
	}
	if err != nil {
		return errors.Join(err, t.clear())
	}
	return nil
}

func (t *tree) reset() { *t = tree{root: t.root, bytes: maxBytes, entries: maxEntries} }

// clear removes all that was written.
func (t *tree) clear() error {
	t.reset()
	entries, err := fs.ReadDir(t.root.FS(), ".")
	for _, e := range entries {
		err = errors.Join(err, t.root.RemoveAll(e.Name()))
	}
	return err
}

// admit counts an entry, makes its parents, and returns its name in the shortest form.
func (t *tree) admit(name string) (string, error) {
	switch t.entries--; {
	case t.entries < 0:
		return "", fmt.Errorf("there are more than %d files: keep the manifests in a smaller source", maxEntries)
	case len(name) > maxName:
		return "", fmt.Errorf("the name %.60q… is longer than %d bytes: shorten it", name, maxName)
	case !filepath.IsLocal(name) || slices.Contains(strings.Split(name, "/"), ".."):
		return "", fmt.Errorf("the name %q leads out of the source: use relative names without \"..\"", name)
	}
	name = path.Clean(name)
	return name, t.mkdirAll(path.Dir(name))
}

// mkdirAll counts the directories that it makes, since one name can imply hundreds.
func (t *tree) mkdirAll(dir string) error {
	if info, err := t.root.Lstat(dir); err == nil && info.IsDir() {
		return nil
	}
	if err := t.mkdirAll(path.Dir(dir)); err != nil {
		return err
	}
	t.entries--
	return t.root.Mkdir(dir, 0o755)
}

func (t *tree) dir(name string) error {
	name, err := t.admit(name)
	if err != nil {
		return err
	}
	return t.mkdirAll(name)
}

func (t *tree) file(name string, executable bool, content io.Reader) error {
	name, err := t.admit(name)
	if err != nil {
		return err
	}
	mode := fs.FileMode(0o644)
	if executable {
		mode = 0o755
	}
	f, err := t.root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%q is there twice: remove one", name)
	} else if err != nil {
		return err
	}
	n, err := io.Copy(f, io.LimitReader(content, t.bytes+1))
	if t.bytes -= n; t.bytes < 0 {
		err = fmt.Errorf("the files have more than %d MiB: keep the manifests in a smaller source", maxBytes>>20)
	}
	return errors.Join(err, f.Close())
}

// link notes a symbolic link. It is made last, so that nothing is written through it.
func (t *tree) link(name, target string) error {
	name, err := t.admit(name)
	if err != nil {
		return err
	}
	if len(target) > maxName || target == "" || path.IsAbs(target) ||
		!filepath.IsLocal(path.Join(path.Dir(name), target)) {
		t.omitted = append(t.omitted, entry{name, badLink})
	} else {
		t.links = append(t.links, entry{name, target})
	}
	return nil
}

const badLink = "a link that leads out of the source, or in a circle: replace it with the file"

// omit notes something that cannot be fetched. why completes "NAME is …".
func (t *tree) omit(name, why string) error {
	name, err := t.admit(name)
	t.omitted = append(t.omitted, entry{name, why})
	return err
}

func (t *tree) finish(used string) error {
	for _, l := range t.links {
		if err := t.root.Symlink(l.text, l.name); err != nil {
			return err
		}
	}
	// Whether a link stays inside depends on those that it passes through, so all are judged before one is removed.
	var bad []entry
	for _, l := range t.links {
		if _, err := t.root.Stat(l.name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			bad = append(bad, entry{l.name, badLink})
		}
	}
	for _, l := range bad {
		if err := t.root.Remove(l.name); err != nil {
			return err
		}
	}
	return t.checkWhole(path.Clean("/" + used)[1:], append(t.omitted, bad...))
}

// checkWhole refuses a tree that lacks something that rendering would have found below used.
func (t *tree) checkWhole(used string, omitted []entry) error {
	top := strings.TrimPrefix(used+"/", "/")
	for _, e := range omitted {
		below, inside := strings.CutPrefix(e.name, top)
		above := strings.HasPrefix(top, e.name+"/")
		if !above && (!inside || strings.Contains("/"+below, "/.")) { // hidden files are not rendered
			continue
		}
		if ignored, err := t.ignored(e.name); err != nil {
			return err
		} else if above || !ignored {
			return fmt.Errorf("%q is %s, or list it in %s", e.name, e.text, ignoreFile)
		}
	}
	return nil
}

// ignored tells whether the ignore file of one of its parents lists a name.
func (t *tree) ignored(name string) (bool, error) {
	parts := strings.Split(name, "/")
	var patterns []gitignore.Pattern
	for i := range parts {
		text, err := t.root.ReadFile(path.Join(path.Join(parts[:i]...), ignoreFile))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return false, err
		}
		for line := range bytes.Lines(text) {
			if line := strings.TrimSpace(string(line)); line != "" && line[0] != '#' {
				patterns = append(patterns, gitignore.ParsePattern(line, parts[:i]))
			}
		}
	}
	matcher := gitignore.NewMatcher(patterns)
	return matcher.Match(parts, false) || matcher.Match(parts, true), nil
}
