package journalfs

import (
	"io"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
	"github.com/rundigitalplatform/rookery/volume/journal"
)

// inode tells files apart.
type inode struct{ device, number uint64 }

func inodeOf(st *syscall.Stat_t) inode { return inode{st.Dev, st.Ino} }

// name is an entry of a directory.
type name struct {
	dir  *node
	base string
}

// node is a file that the kernel knows, or a directory that has one.
type node struct {
	id    uint64
	inode inode
	uses  uint64 // the kernel's lookups, and the names in it that other nodes have
	names []name // those that are known
	// pin keeps a file that has no known name, since a program may have it open; else it is [journal.NoFile].
	pin int
}

// table has the nodes of a volume. Its methods may be called concurrently. The paths that they return are true until
// a name is removed or changed.
type table struct {
	descriptors *share // counts the pins

	mu      sync.Mutex
	last    uint64
	byID    map[uint64]*node
	byInode map[inode]*node
	// found are the paths of pinned nodes that had to be searched for.
	found map[*node]string
}

func newTable(descriptors *share) *table {
	root := &node{id: fuse.FUSE_ROOT_ID, uses: 1, pin: journal.NoFile}
	return &table{
		descriptors: descriptors, last: root.id,
		byID: map[uint64]*node{root.id: root}, byInode: map[inode]*node{}, found: map[*node]string{},
	}
}

// add counts a lookup that has found a file in a directory, and returns its node's ID.
func (t *table) add(dir uint64, base string, file inode) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := t.lookUp(file)
	t.name(n, name{t.byID[dir], base})
	return n.id
}

// addNameless is add for a new file without a name. It takes over pin, a descriptor of that file.
func (t *table) addNameless(file inode, pin int) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := t.lookUp(file)
	n.pin = pin
	return n.id
}

func (t *table) lookUp(file inode) *node {
	n := t.byInode[file]
	if n == nil {
		t.last++
		n = &node{id: t.last, inode: file, pin: journal.NoFile}
		t.byID[n.id], t.byInode[file] = n, n
	}
	n.uses++
	return n
}

func (t *table) name(n *node, as name) {
	if !slices.Contains(n.names, as) {
		n.names = append(n.names, as)
		as.dir.uses++
	}
	t.unpin(n)
}

func (t *table) unpin(n *node) {
	if n.pin != journal.NoFile {
		t.descriptors.close(n.pin)
		n.pin = journal.NoFile
		delete(t.found, n)
	}
}

// move notes that a file has lost a name, and has got another unless toDir is 0. It takes over pin, a descriptor of it.
func (t *table) move(file inode, pin int, fromDir uint64, from string, toDir uint64, to string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	clear(t.found)
	n := t.byInode[file]
	if n != nil && toDir != 0 {
		t.name(n, name{t.byID[toDir], to})
	}
	if n != nil {
		if i := slices.Index(n.names, name{t.byID[fromDir], from}); i >= 0 {
			n.names = slices.Delete(n.names, i, i+1)
			t.drop(t.byID[fromDir], 1)
		}
	}
	if n != nil && len(n.names) == 0 && n.pin == journal.NoFile {
		n.pin = pin
	} else {
		t.descriptors.close(pin)
	}
}

func (t *table) forget(id, lookups uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n := t.byID[id]; n != nil && id != fuse.FUSE_ROOT_ID {
		t.drop(n, lookups)
	}
}

func (t *table) drop(n *node, uses uint64) {
	if n.uses -= uses; n.uses > 0 {
		return
	}
	t.unpin(n)
	delete(t.byID, n.id)
	delete(t.byInode, n.inode)
	for _, as := range n.names {
		t.drop(as.dir, 1)
	}
}

func (t *table) clear() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, n := range t.byID {
		t.unpin(n)
	}
}

// locate returns a node with its path, or else with its pin, which is valid as long as a path is. The node is nil if the kernel
// has forgotten it: some kernels do that while they still write its mapped pages.
func (t *table) locate(id uint64) (_ *node, at string, pin int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := t.byID[id]
	if n == nil {
		return nil, "", journal.NoFile
	} else if id == fuse.FUSE_ROOT_ID {
		return n, ".", journal.NoFile
	}
	bases := make([]string, 0, 16) // on the stack
	for up := n; up.id != fuse.FUSE_ROOT_ID; up = up.names[0].dir {
		if len(up.names) == 0 {
			return n, "", n.pin
		}
		bases = append(bases, up.names[0].base)
	}
	slices.Reverse(bases)
	return n, strings.Join(bases, "/"), journal.NoFile
}

// child is the path of a name in a directory.
func (t *table) child(dir uint64, base string) (string, error) {
	if _, at, _ := t.locate(dir); at != "" {
		return path.Join(at, base), nil
	}
	return "", unix.ENOENT // the directory was removed
}

func (t *table) open(tree journal.Tree, id uint64, flags int) (int, error) {
	for {
		n, at, pin := t.locate(id)
		if at != "" {
			return tree.Open(at, flags)
		} else if n == nil {
			return -1, unix.ESTALE
		}
		t.mu.Lock() // a lookup of another name would close the pin
		if n.pin == pin {
			defer t.mu.Unlock()
			return unix.Open(beneath.Self(pin), flags|unix.O_CLOEXEC, 0)
		}
		t.mu.Unlock()
	}
}

// path is that of a file for the journal; "": it has been deleted. fd is a descriptor of it.
func (t *table) path(tree journal.Tree, id uint64, fd int) (string, error) {
	n, at, _ := t.locate(id)
	if at != "" {
		return at, nil
	} else if n == nil {
		return "", unix.ESTALE
	}
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil || st.Nlink == 0 || st.Mode&unix.S_IFMT == unix.S_IFDIR {
		return "", err
	}
	t.mu.Lock()
	at = t.found[n]
	t.mu.Unlock()
	if at != "" {
		return at, nil
	}
	at, err := search(tree, ".", n.inode)
	if err == nil && at == "" {
		err = unix.ESTALE // its other name is outside of the volume
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.found[n] = at
	return at, err
}

// search finds a name of a file below a directory; "": there is none. It is for a hard link that nobody has looked up.
func search(tree journal.Tree, dir string, file inode) (string, error) {
	fd, err := tree.Open(dir, unix.O_RDONLY|unix.O_DIRECTORY)
	if err != nil {
		return "", err
	}
	opened := os.NewFile(uintptr(fd), dir)
	defer opened.Close()
	for {
		bases, err := opened.Readdirnames(256)
		if err == io.EOF {
			return "", nil
		}
		for _, base := range bases {
			var st unix.Stat_t
			at := path.Join(dir, base)
			if err = unix.Fstatat(fd, base, &st, unix.AT_SYMLINK_NOFOLLOW); err == nil && (inode{st.Dev, st.Ino}) == file {
				return at, nil
			} else if err == nil && st.Mode&unix.S_IFMT == unix.S_IFDIR {
				if at, err = search(tree, at, file); at != "" {
					return at, nil
				}
			}
			if err != nil {
				break
			}
		}
		if err != nil {
			return "", err
		}
	}
}
