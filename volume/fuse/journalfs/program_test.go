package journalfs

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

// program makes random calls below a directory, and keeps some files open. Programs that run at the same time share that
// directory and the file "shared" in it. Each has its own names and its own bytes, so its results follow from its seed.
type program struct {
	top    int
	number int
	random *rand.Rand
	open   [4]int

	// A listing of top goes on while other calls change it.
	listing int
	listed  []string
	changed map[string]bool // names that may have come or gone since the listing began
}

func newProgram(top, number int, seed uint64) *program {
	return &program{top: top, number: number, random: rand.New(rand.NewPCG(seed, uint64(number))), open: [4]int{-1, -1, -1, -1}, listing: -1}
}

func (p *program) close() {
	for _, fd := range append(p.open[:], p.listing) {
		unix.Close(fd)
	}
}

func (p *program) pick[T any](choices ...T) T { return choices[p.random.IntN(len(choices))] }

func (p *program) path() string {
	return strings.ReplaceAll(p.pick("", "", "", "d#/", "e#/", "d#/e#/")+p.pick("a#", "b#", "c#", "d#", "e#"), "#", fmt.Sprint(p.number))
}

func (p *program) owns(name string) bool { return strings.HasSuffix(name, fmt.Sprint(p.number)) }

// arguments are those of one call, which uses some of them.
type arguments struct {
	a, b   string
	slot   *int
	data   []byte
	offset int64
	mode   uint32
}

// step makes a call as root or as one of two users, and describes it with its result. Its thread must be locked.
func (p *program) step() string {
	in := arguments{
		a: p.path(), b: p.path(), slot: &p.open[p.random.IntN(len(p.open))], offset: p.random.Int64N(300_000),
		data: []byte(strings.Repeat(fmt.Sprint(p.random.Uint32()), p.random.IntN(1<<p.random.IntN(16)))),
		mode: p.random.Uint32N(0o10000) | p.pick[uint32](0, 0o700, 0o777),
	}
	calls := p.changes(in)
	maps.Copy(calls, p.writes(in))
	maps.Copy(calls, p.reads(in))
	name, user := p.pick(slices.Sorted(maps.Keys(calls))...), p.pick(0, 0, 1, 2)
	if name == "fallocate" || name == "copy" { // btrfs keeps set-ID bits where these change no data, and ext4 does not
		user = 0
	}
	_, _ = unix.SetfsgidRetGid(user) // these calls have no error
	_, _ = unix.SetfsuidRetUid(user)
	return fmt.Sprintf("user %d: %s, with %s %s %o: %v", user, name, in.a, in.b, in.mode, calls[name]())
}

// results makes one value of what a call returns.
func results(all ...any) any { return all }

// changes are the calls that change names or attributes.
func (p *program) changes(in arguments) map[string]func() any {
	a, b, top := in.a, in.b, p.top
	naming := func(call func() error) func() any {
		return func() any {
			if p.changed != nil {
				p.changed[a], p.changed[b] = true, true
			}
			return call()
		}
	}
	open := func(name string, flags int) error {
		fd, err := unix.Openat(top, name, flags|unix.O_NOFOLLOW|unix.O_NONBLOCK|unix.O_CLOEXEC, in.mode)
		var st unix.Stat_t
		if err == unix.ENXIO { // a whiteout gives EACCES instead on a mount with nodev
			return unix.EACCES
		} else if err == nil && (unix.Fstat(fd, &st) != nil || st.Mode&unix.S_IFMT != unix.S_IFREG) {
			return unix.Close(fd)
		} else if err == nil {
			unix.Close(*in.slot)
			*in.slot = fd
		}
		return err
	}
	return map[string]func() any{
		"create": naming(func() error {
			return open(a, unix.O_RDWR|unix.O_CREAT|p.pick(0, 0, unix.O_EXCL, unix.O_TRUNC, unix.O_APPEND, unix.O_SYNC))
		}),
		"open":    func() any { return open(a, p.pick(unix.O_RDONLY, unix.O_RDWR, unix.O_WRONLY|unix.O_TRUNC)) },
		"tmpfile": func() any { return open(path.Dir(a), unix.O_RDWR|unix.O_TMPFILE|p.pick(0, 0, unix.O_EXCL)) },
		"publish": naming(func() error { return unix.Linkat(top, beneath.Self(*in.slot), top, a, unix.AT_SYMLINK_FOLLOW) }),
		"mkdir":   naming(func() error { return unix.Mkdirat(top, a, in.mode) }),
		"mknod":   naming(func() error { return unix.Mknodat(top, a, unix.S_IFSOCK|in.mode, 0) }),
		"rmdir":   naming(func() error { return unix.Unlinkat(top, a, unix.AT_REMOVEDIR) }),
		"unlink":  naming(func() error { return unix.Unlinkat(top, a, 0) }),
		"link":    naming(func() error { return unix.Linkat(top, a, top, b, 0) }),
		"symlink": naming(func() error { return unix.Symlinkat("/nowhere/"+b, top, a) }),
		"rename":  naming(func() error { return unix.Renameat(top, a, top, b) }),
		"rename2": naming(func() error {
			const whiteout = unix.RENAME_WHITEOUT | unix.RENAME_NOREPLACE // if it fails for its target, ext4 sets a time all the same
			return unix.Renameat2(top, a, top, b, p.pick[uint](unix.RENAME_EXCHANGE, unix.RENAME_NOREPLACE, whiteout))
		}),
		"chmod":  func() any { return unix.Fchmodat(top, a, in.mode, 0) },
		"fchmod": func() any { return unix.Fchmod(*in.slot, in.mode) },
		"chown": func() any {
			ids := p.pick([2]int{-1, 1}, [2]int{-1, 2}, [2]int{1, -1}, [2]int{2, 2}, [2]int{2, 1}, [2]int{0, 0})
			return unix.Fchownat(top, a, ids[0], ids[1], unix.AT_SYMLINK_NOFOLLOW)
		},
		"times": func() any {
			at := p.pick(unix.Timespec{Sec: 1, Nsec: 2}, unix.Timespec{Nsec: unix.UTIME_NOW})
			return unix.UtimesNanoAt(top, a, []unix.Timespec{at, at}, unix.AT_SYMLINK_NOFOLLOW)
		},
		"setxattr": func() any {
			return unix.Fsetxattr(*in.slot, "user.note", in.data[:min(len(in.data), 9)], p.pick(0, unix.XATTR_CREATE, unix.XATTR_REPLACE))
		},
		"removexattr": func() any {
			return unix.Lremovexattr(beneath.Self(top)+"/"+a, p.pick("user.note", beneath.AccessACL, beneath.DefaultACL))
		},
		"setfacl": func() any {
			return unix.Lsetxattr(beneath.Self(top)+"/"+a, p.pick(beneath.AccessACL, beneath.DefaultACL), acl(in.mode), 0)
		},
	}
}

// acl has the permissions of a mode, and lets user 1 do all that its group may.
func acl(mode uint32) []byte {
	const owner, user, group, mask, other, nobody = 1, 2, 4, 0x10, 0x20, ^uint32(0)
	return must(binary.Append(nil, binary.LittleEndian, []uint32{
		2, owner | mode>>6&7<<16, nobody, user | 7<<16, 1, group | 4<<16, nobody, mask | mode>>3&7<<16, nobody, other | mode&7<<16, nobody,
	}))
}

// writes are the calls that change an open file's content.
func (p *program) writes(in arguments) map[string]func() any {
	fd := *in.slot
	return map[string]func() any{
		"write":    func() any { return results(unix.Write(fd, in.data)) },
		"pwrite":   func() any { return results(unix.Pwrite(fd, in.data, in.offset)) },
		"truncate": func() any { return unix.Ftruncate(fd, p.pick(0, in.offset)) },
		"fsync":    func() any { return unix.Fsync(fd) },
		"fallocate": func() any {
			const keep = unix.FALLOC_FL_KEEP_SIZE
			return unix.Fallocate(fd, p.pick[uint32](0, keep, keep|unix.FALLOC_FL_PUNCH_HOLE, unix.FALLOC_FL_ZERO_RANGE), in.offset, 50_000)
		},
		"copy": func() any {
			return results(unix.CopyFileRange(p.pick(p.open[:]...), new(int64(1)), fd, new(in.offset+100_000), 70_000, 0))
		},
		"mmap": func() any {
			if err := unix.Ftruncate(fd, 8192); err != nil {
				return err
			}
			memory, err := unix.Mmap(fd, 0, 8192, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
			if err != nil {
				return err
			}
			copy(memory[in.offset%8192:], in.data)
			return results(digest(memory), unix.Munmap(memory))
		},
		"share": func() any { // the programs write within the same pages
			shared := must(unix.Openat(p.top, "shared", unix.O_RDWR|unix.O_CLOEXEC, 0))
			defer unix.Close(shared)
			own := make([]byte, 1500)
			at := int64(p.number * len(own))
			must(unix.Pread(shared, own, at))
			return results(digest(own), must(unix.Pwrite(shared, in.data[:min(len(in.data), len(own))], at)))
		},
	}
}

func digest(data []byte) string { return fmt.Sprintf("%d bytes %.4x", len(data), sha256.Sum256(data)) }

// reads are the calls that change nothing.
func (p *program) reads(in arguments) map[string]func() any {
	buffer := make([]byte, len(in.data)+100)
	filled := func(n int, err error) any { return results(digest(buffer[:max(n, 0)]), err) }
	stat := func(dir int, name string, flags int) any {
		var st unix.Stat_t
		err := unix.Fstatat(dir, name, &st, flags)
		if st.Mode&unix.S_IFMT == unix.S_IFDIR { // these depend on the file system's history
			st.Size = 0
		}
		return fmt.Sprintf("%o %d:%d, %d links, %d bytes, %v", st.Mode, st.Uid, st.Gid, st.Nlink, st.Size, err)
	}
	return map[string]func() any{
		"read":      func() any { return filled(unix.Read(*in.slot, buffer)) },
		"pread":     func() any { return filled(unix.Pread(*in.slot, buffer, in.offset/p.pick[int64](1, 100))) },
		"seek":      func() any { return results(unix.Seek(*in.slot, 0, p.pick(unix.SEEK_SET, unix.SEEK_END))) },
		"stat":      func() any { return stat(p.top, in.a, unix.AT_SYMLINK_NOFOLLOW) },
		"fstat":     func() any { return stat(*in.slot, "", unix.AT_EMPTY_PATH) },
		"readlink":  func() any { return filled(unix.Readlinkat(p.top, in.a, buffer)) },
		"getxattr":  func() any { return filled(unix.Fgetxattr(*in.slot, p.pick("user.note", beneath.AccessACL), buffer)) },
		"listxattr": func() any { return results(unix.Flistxattr(*in.slot, buffer[:p.pick(0, 1, 100)])) },
		"flock":     func() any { return unix.Flock(*in.slot, unix.LOCK_NB|p.pick(unix.LOCK_SH, unix.LOCK_EX, unix.LOCK_UN)) },
		"list":      func() any { return p.list(path.Dir(in.a)) },
		"list on":   p.listOn,
	}
}

// list returns the program's own entries of a directory, with their types.
func (p *program) list(name string) any {
	dir, err := unix.Openat(p.top, name, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(dir)
	var own []string
	for entries := next(dir, 200); len(entries) > 0; entries = next(dir, 200) {
		for _, e := range entries {
			if p.owns(e.Name) {
				own = append(own, fmt.Sprintf("%s %o", e.Name, e.Mode))
			}
		}
	}
	slices.Sort(own)
	return own
}

// listOn reads a few entries of top. Every third call reads the rest, and returns the program's own names that have not changed
// meanwhile.
func (p *program) listOn() any {
	if p.listing < 0 {
		p.listing = must(unix.Openat(p.top, ".", unix.O_RDONLY|unix.O_CLOEXEC, 0))
	}
	if p.changed == nil {
		must(unix.Seek(p.listing, 0, unix.SEEK_SET))
		p.listed, p.changed = nil, map[string]bool{}
	}
	ends := p.random.IntN(3) == 0
	for more := true; more; {
		entries := next(p.listing, 100)
		for _, e := range entries {
			p.listed = append(p.listed, e.Name)
		}
		more = ends && len(entries) > 0
	}
	if !ends {
		return nil
	}
	own := slices.DeleteFunc(p.listed, func(name string) bool { return !p.owns(name) || p.changed[name] })
	slices.Sort(own)
	if p.changed = nil; p.random.IntN(2) == 0 {
		defer unix.Close(p.listing)
		p.listing = -1
	}
	return own
}
