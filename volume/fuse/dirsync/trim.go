package dirsync

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"hash"
	"io/fs"
	"maps"
	"os"
	"path"
	"runtime"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// large is the size from which the volume is asked whether a file has shrunk.
const large = 1 << 20

// Trim deletes the regular files of an outdated tree that a volume no longer has, or has at under half their size. It
// does so only if the tree has this fingerprint, and returns the one that it should have afterwards. So what somebody
// else writes to the tree is neither deleted nor overlooked later.
func Trim(dir, volume *os.File, fingerprint string) (string, error) {
	defer runtime.KeepAlive(dir)
	before, unreached := tenures(volume)
	top, unread := root(dir)
	current, err := root(volume)
	if err := cmp.Or(unreached, unread, err); err != nil {
		return "", err
	}
	t := &trimmer{whole: sha256.New(), rest: sha256.New(), gone: map[string]version{}}
	if err := t.walk(top, current); err != nil {
		return "", named(".", err)
	}
	want, touched, _ := strings.Cut(fingerprint, " ")
	if after, err := tenures(volume); err != nil || after != before || fmt.Sprintf("%x", t.whole.Sum(nil)) != want {
		return fingerprint, err
	}
	for name, was := range t.gone {
		err := top.with(path.Dir(name), func(parent *entry) error {
			return parent.with(path.Base(name), func(e *entry) error {
				if e.version() != was {
					return nil
				}
				return os.NewSyscallError("unlink", unix.Unlinkat(parent.fd, path.Base(name), 0))
			})
		})
		if err != nil {
			return "", err
		}
	}
	if len(t.gone) > 0 {
		err = os.NewSyscallError("syncfs", unix.Syncfs(top.fd))
	}
	return fmt.Sprintf("%x %s", t.rest.Sum(nil), touched), err
}

// trimmer takes the fingerprints of a tree with and without the files that are gone.
type trimmer struct {
	whole, rest hash.Hash
	gone        map[string]version // by path
}

type version struct {
	inode
	size     uint64
	modified unix.StatxTimestamp
}

func (e *entry) version() version { return version{e.inode(), e.Size, e.Mtime} }

// walk compares a file with the volume's of that name; nil: it has none.
func (t *trimmer) walk(e, current *entry) error {
	if e.kind() == unix.S_IFSOCK {
		return nil
	}
	target, unread := e.target()
	names, err := e.list()
	var has map[string]fs.FileMode
	if err == nil && current != nil {
		has, err = current.list()
	}
	if err := cmp.Or(unread, err); err != nil {
		return err
	}
	if e.describe(t.whole, target); e.kind() == unix.S_IFREG && (current == nil || current.Size < e.Size/2) {
		t.gone[e.path] = e.version()
		return nil
	}
	e.describe(t.rest, target)
	for _, name := range slices.Sorted(maps.Keys(names)) {
		err := e.with(name, func(child *entry) error {
			switch kind, exists := has[name]; {
			case !exists || kind != names[name]:
				return t.walk(child, nil)
			case !kind.IsDir() && child.Size < large:
				return t.walk(child, child)
			}
			return current.with(name, func(now *entry) error { return t.walk(child, now) })
		})
		if err != nil {
			return err
		}
	}
	return nil
}
