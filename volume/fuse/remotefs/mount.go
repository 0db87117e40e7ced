package remotefs

import (
	"fmt"
	"io"
	"log/slog"
	"math"
	"sync/atomic"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/mounts/mountwire"
)

// cached is for how long a pod's change may go unseen, except in a file that is opened or locked.
const cached = time.Second

// Dial connects to a volume. A mount calls it whenever it needs a session, one call at a time.
type Dial func() (io.ReadWriteCloser, error)

// Mount mounts what dial leads to, once that has answered.
func Mount(job mountwire.Job, dial Dial, log *slog.Logger) (*fuse.Server, error) {
	l := &link{dial: dial, log: log, group: new(Group)}
	if err := l.insist(newAttempt(patience)); err != nil {
		return nil, err
	}
	server, err := l.mount(job, maxData)
	if err != nil {
		return nil, err
	}
	return server, server.WaitMount()
}

// Group is many mounts in one process. The zero value is ready for use.
type Group struct {
	failed atomic.Pointer[time.Time] // when a call has last found a volume unreachable
}

// Mount mounts at once, and dials at the first call. This process must not open the mount's files: go-fuse's guard
// against a deadlock in Go's poller is left out, because it needs the root's attributes.
func (g *Group) Mount(job mountwire.Job, dial Dial, log *slog.Logger) (*fuse.Server, error) {
	const maxWrite = 128 << 10 // an idle mount holds several buffers of this size
	return (&link{dial: dial, log: log, group: g}).mount(job, maxWrite)
}

func (l *link) mount(job mountwire.Job, maxWrite int) (*fuse.Server, error) {
	options := &fs.Options{
		EntryTimeout: new(cached), AttrTimeout: new(cached), NullPermissions: true, RootStableAttr: &fs.StableAttr{Ino: 1},
		MountOptions: fuse.MountOptions{
			Name: "rookery", FsName: job.Source, Options: []string{"nosuid", "nodev"}, AllowOther: job.AllowOther,
			DirectMountStrict: unix.Geteuid() == 0, MaxWrite: maxWrite, DisableSplice: true,
			EnableLocks: true, EnableAcl: job.AllowOther, ExtraCapabilities: fuse.CAP_DONT_MASK,
		},
	}
	if job.AllowOther {
		options.Options = append(options.Options, "default_permissions")
	}
	if job.ReadOnly {
		options.Options, options.DirectMountFlags = append(options.Options, "ro"), unix.MS_RDONLY
	}
	var raw fuse.RawFileSystem = bridge{fs.NewNodeFS(&node{link: l, single: job.File}, options)}
	if job.File != "" {
		raw = singleFile{raw}
	}
	server, err := fuse.NewServer(raw, job.Dir, &options.MountOptions)
	if err != nil {
		return nil, fmt.Errorf("%w; this needs /dev/fuse, and root or the package fuse3", err)
	}
	go func() {
		server.Serve()
		if s := l.last.Load(); s != nil {
			s.conn.Close()
		}
	}()
	return server, nil
}

// singleFile makes a regular file of the root, which package fs reports as a directory.
type singleFile struct{ fuse.RawFileSystem }

func (s singleFile) GetAttr(cancel <-chan struct{}, in *fuse.GetAttrIn, out *fuse.AttrOut) fuse.Status {
	return asRegular(s.RawFileSystem.GetAttr(cancel, in, out), out)
}

func (s singleFile) SetAttr(cancel <-chan struct{}, in *fuse.SetAttrIn, out *fuse.AttrOut) fuse.Status {
	return asRegular(s.RawFileSystem.SetAttr(cancel, in, out), out)
}

func asRegular(status fuse.Status, out *fuse.AttrOut) fuse.Status {
	out.Mode = out.Mode&^unix.S_IFMT | unix.S_IFREG
	return status
}

// bridge passes on what package fs leaves out: the caller's umask, and whose locks a close ends.
type bridge struct{ fuse.RawFileSystem }

// umaskShift is where a new file's mode has the umask. The server applies it, unless there is a default ACL.
const umaskShift = 16

func (b bridge) Create(cancel <-chan struct{}, in *fuse.CreateIn, name string, out *fuse.CreateOut) fuse.Status {
	in.Mode |= in.Umask << umaskShift
	return b.RawFileSystem.Create(cancel, in, name, out)
}

func (b bridge) Mkdir(cancel <-chan struct{}, in *fuse.MkdirIn, name string, out *fuse.EntryOut) fuse.Status {
	in.Mode |= in.Umask << umaskShift
	return b.RawFileSystem.Mkdir(cancel, in, name, out)
}

func (b bridge) Mknod(cancel <-chan struct{}, in *fuse.MknodIn, name string, out *fuse.EntryOut) fuse.Status {
	in.Mode |= in.Umask << umaskShift
	return b.RawFileSystem.Mknod(cancel, in, name, out)
}

func (b bridge) Flush(cancel <-chan struct{}, in *fuse.FlushIn) fuse.Status {
	all := fuse.FileLock{Typ: unix.F_UNLCK, End: math.MaxInt64}
	return b.SetLk(cancel, &fuse.LkIn{InHeader: in.InHeader, Fh: in.Fh, Owner: in.LockOwner, Lk: all})
}
