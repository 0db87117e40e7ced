// Package filesync keeps an ordinary file of this machine equal to the only file of a claim, in both directions. A file
// that a Compose service mounts cannot be a mount point, because editors replace it. See docs/design/files.md.
package filesync

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/internal/durable"
	"github.com/rundigitalplatform/rookery/volume/files/beneath"
	"github.com/rundigitalplatform/rookery/volume/files/fileops"
)

// Volumes reaches the files of claims. mounts.Server does.
type Volumes interface {
	File(context.Context, fileops.Request) (fileops.File, io.ReadCloser, error)
}

// Pair is a file of this machine and its claim. Calls of Sync for one file must not overlap.
type Pair struct {
	Dir              *os.File // the open directory of the machine's file
	Name             string
	Namespace, Claim string
	Volumes          Volumes
	// Keep creates the file in Dir in which a losing version is kept. Sync closes it. It removes it again, by the last
	// element of its Name, if that version turns out not to be overwritten.
	Keep func() (*os.File, error)
	// Restored, if not nil, tells whether a volume that has gone back since the base was meant to.
	Restored func(context.Context) (bool, error)
	// VolumeWins: a whole file in the volume is not overwritten, and the machine's changes are kept beside it.
	VolumeWins bool
	// Replacing, if not nil, is called with the hash of the volume's content before that is replaced and not kept.
	Replacing func(ctx context.Context, hash string) error
}

// Sync makes both sides equal. If neither has changed, it reads no content and returns base. The caller must pass the
// returned Base to the next call, even if Sync returns an error.
//
// The error is [fileops.ErrChanged] if either file changed during the copy; call Await and then Sync again. After any
// other error the caller should back off, because each attempt may copy the whole file.
func (p Pair) Sync(ctx context.Context, base Base) (Base, error) {
	machine, err := p.sendAccess(ctx, &base)
	if err != nil {
		return base, err
	}
	volume, err := p.lookAtVolume(ctx, base)
	if err != nil {
		return base, err
	}
	if base.wentBack(volume) && p.Restored != nil {
		if meant, err := p.Restored(ctx); err != nil {
			return base, err
		} else if meant {
			base.Modified, base.Stamp = volume.Modified.UnixNano(), volume.Stamp
		}
	}
	way, keep := decide(base, machine, volume, p.VolumeWins)
	if way == equal {
		return baseOf(machine.version, machine, volume), nil
	}
	winner, loser, overwrite := &machine, &volume, p.push
	if way == pull {
		winner, loser, overwrite = &volume, &machine, p.pull
	}
	kept := "" // at first, an empty file only holds a place
	if keep && (loser.Size > 0 || base.known()) && base.Kept != loser.version.Hash {
		if kept, err = p.keep(ctx, *loser); err != nil {
			return base, fmt.Errorf("keep the other version of %s: %w", p.Name, err)
		}
		base.Kept = loser.version.Hash
	}
	if way == push && !keep && p.Replacing != nil && volume.Size > 0 && volume.version.Hash != machine.version.Hash {
		if err := p.Replacing(ctx, volume.version.Hash); err != nil {
			return base, err
		}
	}
	if loser.File, err = overwrite(ctx, *winner, *loser); err != nil {
		if kept != "" && errors.Is(err, fileops.ErrChanged) {
			base.Kept, err = "", errors.Join(err, p.remove(kept))
		}
		return base, fmt.Errorf("copy %s: %w", p.Name, err)
	}
	// The new ETag may cover somebody else's write too, so it counts only if the content bears it out.
	if err = loser.hash(ctx); errors.Is(err, fileops.ErrChanged) {
		err = nil
	}
	return baseOf(winner.version, machine, volume), err
}

// sendAccess looks at the machine's file. If only its owner or mode has changed, the volume's file and base get just that
// change: the content may be outdated.
func (p Pair) sendAccess(ctx context.Context, base *Base) (side, error) {
	machine, err := p.lookAtMachine(ctx, *base)
	was, is := base.Version, machine.version
	if err != nil || is == was || is.Hash != was.Hash || machine.Torn || p.VolumeWins {
		return machine, err
	}
	f, err := p.Stat(ctx)
	if err != nil || f.Kind == "" {
		return machine, err
	}
	access := fileops.Meta{UID: merged(was.UID, is.UID, f.UID), GID: merged(was.GID, is.GID, f.GID), Mode: merged(was.Mode, is.Mode, f.Mode)}
	if _, _, err := p.volume(ctx, fileops.Request{Op: fileops.Chown, Meta: &access}); err != nil {
		return machine, fmt.Errorf("set the owner and mode of %s in claim %s: %w", p.Name, p.Claim, err)
	}
	base.Version, base.Machine, base.Volume = is, machine.ETag, ""
	return machine, nil
}

// Yield is Sync for a volume that is ahead, without the copy: the volume gets a new owner or mode, and an edit is kept.
func (p Pair) Yield(ctx context.Context, base Base) (Base, error) {
	machine, err := p.sendAccess(ctx, &base)
	if err != nil || machine.Torn {
		return base, err
	}
	if hash := machine.version.Hash; hash != base.Version.Hash && hash != base.Kept && machine.Size > 0 {
		if _, err := p.keep(ctx, machine); err != nil {
			return base, fmt.Errorf("keep the other version of %s: %w", p.Name, err)
		}
	}
	if !base.known() {
		f, err := p.Stat(ctx)
		if base.Stamp = f.Stamp; err != nil {
			return base, err
		}
	}
	base.Version, base.Machine, base.Volume = machine.version, machine.ETag, ""
	return base, nil
}

func baseOf(v version, machine, volume side) Base {
	base := Base{Version: v, Modified: volume.Modified.UnixNano(), Stamp: volume.Stamp}
	if machine.version == v {
		base.Machine = machine.ETag
	}
	if volume.version == v {
		base.Volume = volume.ETag
	}
	return base
}

func (p Pair) push(ctx context.Context, machine, volume side) (f fileops.File, err error) {
	put := fileops.Request{Op: fileops.Put, IfMatch: volume.ETag, Size: machine.Size, Meta: &machine.Meta}
	if put.Meta.Stamp = rand.Text(); volume.ETag == "" {
		put.IfNoneMatch = "*"
	}
	err = machine.read(ctx, func(content io.Reader) error {
		put.Body = content
		f, _, err = p.volume(ctx, put)
		return err
	})
	return f, err
}

// marker is the name of a file that exists while the machine's may be partly written.
func (p Pair) marker() string { return fmt.Sprintf(".rookery-%.8x", sha256.Sum256([]byte(p.Name))) }

// pull writes in place once it has the whole content, so that open files and hard links go on as under Docker.
func (p Pair) pull(ctx context.Context, volume, machine side) (f fileops.File, err error) {
	whole, err := os.CreateTemp(p.dir(), ".rookery-")
	if err != nil {
		return f, fmt.Errorf("create a temporary file beside it: %w", errors.Unwrap(err))
	}
	defer whole.Close()
	if err := cmp.Or(os.Remove(whole.Name()), volume.copy(ctx, whole)); err != nil {
		return f, err
	}
	if err := unix.Mknodat(int(p.Dir.Fd()), p.marker(), unix.S_IFREG|0o600, 0); err != nil && err != unix.EEXIST {
		return f, err
	}
	volume.Stamp = ""
	put := fileops.Request{Body: io.NewSectionReader(whole, 0, volume.Size), Size: volume.Size, Meta: &volume.Meta}
	if err = durable.SyncDir(p.dir()); err == nil {
		err = p.Open(os.O_RDWR, func(file *os.File) error {
			if err := machine.unchanged(ctx); err != nil {
				return err
			}
			err := put.Fill(file)
			machine.Torn = err != nil
			return err
		})
	}
	if machine.Torn {
		return f, err
	}
	f, unread := machine.at.stat(ctx)
	return f, cmp.Or(err, unread, p.remove(p.marker()), durable.SyncDir(p.dir()))
}

// Open calls use with the machine's file, unless that is a link or a device by now.
func (p Pair) Open(flags int, use func(*os.File) error) error {
	dir, err := beneath.Open(p.dir())
	if err != nil {
		return err
	}
	defer dir.Close()
	return dir.On(p.Name, func(fd int) error { return beneath.Regular(fd, flags, use) })
}

func (p Pair) keep(ctx context.Context, loser side) (name string, _ error) {
	f, err := p.Keep()
	if err != nil {
		return "", err
	}
	name = filepath.Base(f.Name())
	if err := loser.save(ctx, f); err != nil {
		return "", errors.Join(err, p.remove(name))
	}
	return name, durable.SyncDir(p.dir())
}

func (p Pair) remove(name string) error {
	if err := unix.Unlinkat(int(p.Dir.Fd()), name, 0); err != nil && err != unix.ENOENT {
		return fmt.Errorf("remove %s: %w", name, err)
	}
	return nil
}

// Await returns when ctx ends, or when a side may differ from base or cannot be asked, but never within half a second.
func (p Pair) Await(ctx context.Context, base Base) {
	if !backoff.Sleep(ctx, time.Second/2) {
		return
	}
	ctx, changed := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer changed()
		p.awaitVolume(ctx, base.Volume)
	}()
	machine := side{at: p.machine, File: fileops.File{ETag: base.Machine}}
	for machine.unchanged(ctx) == nil && backoff.Sleep(ctx, time.Second) {
	}
	changed()
	<-done
}

func (p Pair) awaitVolume(ctx context.Context, etag string) {
	for again := true; again; again = backoff.Sleep(ctx, time.Second/2) {
		poll, cancel := context.WithTimeout(ctx, time.Minute+patience)
		f, _, err := p.volume(poll, fileops.Request{Op: fileops.Wait, IfNoneMatch: etag})
		if cancel(); err != nil || f.ETag != etag || etag == "" { // Sync reports an error that lasts
			return
		}
	}
}
