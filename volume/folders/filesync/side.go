package filesync

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/volume/files/beneath"
	"github.com/rundigitalplatform/rookery/volume/files/fileops"
)

const (
	// patience is how long the volume's peer may take to describe the file.
	patience = 10 * time.Second
	// tick is more than the step of the kernel's clock for files. Two writes within one step may leave the same ETag.
	tick = 20 * time.Millisecond
)

// place carries out requests for one of the two files.
type place func(context.Context, fileops.Request) (fileops.File, io.ReadCloser, error)

func (p Pair) dir() string { return beneath.Self(int(p.Dir.Fd())) }

func (p Pair) machine(_ context.Context, r fileops.Request) (fileops.File, io.ReadCloser, error) {
	if r.Path = p.Name; r.Op == fileops.Get {
		return fileops.Read(p.dir(), r)
	}
	f, err := fileops.Describe(p.dir(), r.Path)
	return f, nil, err
}

func (p Pair) volume(ctx context.Context, r fileops.Request) (fileops.File, io.ReadCloser, error) {
	r.Namespace, r.Name, r.Path = p.Namespace, p.Claim, compose.ClaimedFile
	return p.Volumes.File(ctx, r)
}

func (at place) stat(ctx context.Context) (fileops.File, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	f, _, err := at(ctx, fileops.Request{Op: fileops.Stat})
	return f, err
}

// side is one of the two files at one moment.
type side struct {
	fileops.File
	version version
	at      place
}

// Stat describes the volume's file.
func (p Pair) Stat(ctx context.Context) (fileops.File, error) {
	f, err := place(p.volume).stat(ctx)
	if err != nil {
		return f, fmt.Errorf("look at %s in claim %s: %w", p.Name, p.Claim, err)
	}
	return f, nil
}

// lookAtMachine reads the file only if its ETag is not that of base.
func (p Pair) lookAtMachine(ctx context.Context, base Base) (machine side, err error) {
	machine = side{at: p.machine, version: base.Version}
	switch machine.File, err = machine.at.stat(ctx); {
	case err != nil:
		return machine, fmt.Errorf("look at %s: %w", p.Name, err)
	case machine.Kind == "":
		return machine, fmt.Errorf("%s is missing: put it back, or get the service's copy with `rookery compose cp`", p.Name)
	case machine.Kind != fileops.Regular:
		return machine, fmt.Errorf("%s is not a regular file (%s): put one in its place", p.Name, machine.Kind)
	}
	machine.Torn = unix.Fstatat(int(p.Dir.Fd()), p.marker(), new(unix.Stat_t), unix.AT_SYMLINK_NOFOLLOW) == nil
	if machine.ETag != base.Machine {
		if err := machine.hash(ctx); err != nil {
			return machine, fmt.Errorf("read %s: %w", p.Name, err)
		}
	}
	return machine, nil
}

// lookAtVolume does the same for the other side.
func (p Pair) lookAtVolume(ctx context.Context, base Base) (volume side, err error) {
	volume = side{at: p.volume}
	if volume.File, err = p.Stat(ctx); err != nil || volume.Kind == "" {
		return volume, err
	}
	if volume.version = base.Version; volume.ETag != base.Volume {
		if err := volume.hash(ctx); err != nil {
			return volume, fmt.Errorf("read %s in claim %s: %w", p.Name, p.Claim, err)
		}
	}
	return volume, nil
}

// Edited tells whether the machine's file has another content than at base.
func (p Pair) Edited(ctx context.Context, base Base) (bool, error) {
	machine, err := p.lookAtMachine(ctx, base)
	return machine.version.Hash != base.Version.Hash, err
}

// Equal tells whether both sides have the same content. One that is being written to has not.
func (p Pair) Equal(ctx context.Context) (bool, error) {
	machine, unread := p.lookAtMachine(ctx, Base{})
	volume, err := p.lookAtVolume(ctx, Base{})
	if err = cmp.Or(unread, err); errors.Is(err, fileops.ErrChanged) {
		return false, nil
	}
	return machine.version.Hash == volume.version.Hash, err
}

// hash sets the version, which is zero after an error.
func (s *side) hash(ctx context.Context) error {
	if s.version = (version{}); !backoff.Sleep(ctx, tick) {
		return ctx.Err()
	}
	sum := sha256.New()
	err := s.copy(ctx, sum)
	if err == nil {
		s.version = version{hex.EncodeToString(sum.Sum(nil)), s.UID, s.GID, s.Mode}
	}
	return err
}

func (s side) unchanged(ctx context.Context) error {
	now, err := s.at.stat(ctx)
	if err == nil && now.ETag != s.ETag {
		return fileops.ErrChanged
	}
	return err
}

// read calls use with content that fails unless it is that of the side's moment.
func (s side) read(ctx context.Context, use func(io.Reader) error) error {
	_, content, err := s.at(ctx, fileops.Request{Op: fileops.Get, IfMatch: s.ETag})
	if err != nil {
		return err
	}
	return errors.Join(use(content), content.Close())
}

func (s side) copy(ctx context.Context, to io.Writer) error {
	err := s.read(ctx, func(content io.Reader) error { _, err := io.Copy(to, content); return err })
	if err != nil { // another peer can only break off
		return cmp.Or(s.unchanged(ctx), err)
	}
	return nil
}

// save fills, syncs and closes a new file. That gets its mode before the content, which may be secret.
func (s side) save(ctx context.Context, to *os.File) error {
	s.Stamp = ""
	err := s.Apply(int(to.Fd()))
	if err == nil {
		err = s.copy(ctx, to)
	}
	if err == nil {
		err = cmp.Or(beneath.SetTimes(int(to.Fd()), s.Modified, s.Modified), to.Sync())
	}
	return errors.Join(err, to.Close())
}
