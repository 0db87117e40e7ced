package fileops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/durable"
	"github.com/rundigitalplatform/rookery/volume/files/archive"
	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

// stageName is the directory at the top of a volume in which a Restore unpacks. What a crash leaves there goes with the
// next one.
const stageName = ".rookery-restore"

// Stage has an earlier version of a path inside its volume, so that a rename puts it in place. A volume has one at a
// time.
type Stage struct {
	volume *os.Root
	own    *os.File // only root may enter it
	dir    string
	path   string
}

// NewStage unpacks the answer to Archive. dir is the top of the volume. The caller closes the Stage, also after an error.
func NewStage(ctx context.Context, dir, name string, from io.Reader) (s *Stage, err error) {
	s = &Stage{dir: dir, path: name}
	if s.volume, err = os.OpenRoot(dir); err != nil {
		return s, err
	}
	if err := cmp.Or(s.volume.RemoveAll(stageName), s.volume.Mkdir(stageName, 0o700)); err != nil {
		return s, err
	}
	if s.own, err = os.OpenFile(path.Join(dir, stageName), os.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0); err != nil {
		return s, err
	}
	// A container may have put its own directory there, in which it could have root give owners and modes to its files.
	made, err := stat(int(s.own.Fd()))
	if names, _ := s.own.Readdirnames(1); err != nil || int(made.UID) != os.Geteuid() || made.Mode != 0o700 || len(names) > 0 {
		return s, cmp.Or(err, fmt.Errorf("a program has replaced %s in the volume", stageName))
	}
	if err := without(1<<unix.CAP_SYS_RESOURCE, func() error { return archive.Read(ctx, from, s.self()) }); err != nil {
		return s, err
	}
	_, err = io.Copy(io.Discard, from) // its sender tells of damaged files after the last one
	return s, err
}

func (s *Stage) self() string { return beneath.Self(int(s.own.Fd())) }

// Close deletes what was replaced, or was not used.
func (s *Stage) Close() (err error) {
	if s.own != nil {
		err = s.own.Close()
	}
	if s.volume != nil {
		err = errors.Join(err, s.volume.RemoveAll(stageName), s.volume.Close())
	}
	return err
}

// Exchange puts the version in place with one durable rename, together with the directories above it that are missing.
func (s *Stage) Exchange() error {
	live, err := beneath.Open(s.dir)
	if err != nil {
		return err
	}
	defer live.Close()
	staged, err := beneath.Open(s.self())
	if err != nil {
		return err
	}
	defer staged.Close()
	top, how := s.path, uint(unix.RENAME_EXCHANGE)
	for at := s.path; at != "."; at = path.Dir(at) {
		if there, err := live.Stat(at); err != nil {
			return err
		} else if there != nil {
			break
		}
		top, how = at, unix.RENAME_NOREPLACE
	}
	return staged.In(top, func(from int, name string) error {
		return live.In(top, func(to int, _ string) error {
			if err := unix.Renameat2(from, name, to, name, how); err != nil {
				return err
			}
			return durable.SyncDir(beneath.Self(to))
		})
	})
}

// Overwrite writes the version into the regular file that is there, as Put does: a container that binds a file would
// not see a new one.
func (s *Stage) Overwrite() error {
	f, content, err := Read(s.self(), Request{Op: Get, Path: s.path})
	if err != nil {
		return err
	}
	defer content.Close()
	f.Stamp = "" // it is a change like any other
	_, err = Write(s.dir, Request{Op: Put, Path: s.path, Body: content, Size: f.Size, Meta: &f.Meta})
	return err
}
