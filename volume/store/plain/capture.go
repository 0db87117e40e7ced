package plain

import (
	"bufio"
	"context"
	"encoding/gob"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/files/beneath"
	"github.com/rundigitalplatform/rookery/volume/store/shelf"
)

// stamp changes whenever anything of a file does: what is in it, its owner, its names. Nobody can set it.
type stamp struct {
	Inode   uint64
	Changed unix.Timespec
}

// tick is how far the clock may be behind by which files are stamped. What is younger may change again with the same stamp.
const tick = 20 * time.Millisecond

// stamps are those of all that is in a directory, by path.
type stamps map[string]stamp

// copied is a copy of a directory, and the stamps that its files had then.
type copied struct {
	Snapshot string // its name, beside the directory
	Stamps   stamps
}

// stampsOf looks at a directory.
func stampsOf(dir string) (stamps, error) {
	d, err := beneath.Open(dir)
	if err != nil {
		return nil, err
	}
	defer d.Close()
	all := stamps{}
	return all, d.Walk("", func(path string, _ int, stat *unix.Stat_t) error {
		all[path] = stamp{stat.Ino, stat.Ctim}
		return nil
	})
}

// capture copies a directory. Where an earlier copy has a file with the same stamp, it gets another name instead.
func capture(ctx context.Context, from, to string, earlier ...copied) (all stamps, err error) {
	if err := os.Mkdir(to, 0o700); err != nil {
		return nil, err
	}
	source, err := beneath.Open(from)
	if err != nil {
		return nil, err
	}
	defer source.Close()
	target, err := beneath.Open(to)
	if err != nil {
		return nil, err
	}
	defer target.Close()
	opened := make([]*beneath.Dir, len(earlier))
	for i, c := range earlier {
		if c.Snapshot == "" {
			continue
		}
		switch opened[i], err = beneath.Open(filepath.Join(filepath.Dir(to), c.Snapshot)); {
		case err == nil:
			defer opened[i].Close()
		case !errors.Is(err, fs.ErrNotExist): // it may have been forgotten
			return nil, err
		}
	}
	all = stamps{}
	return all, source.CopyTo(ctx, target, func(path string, stat *unix.Stat_t) (equal []*beneath.Dir) {
		now := stamp{stat.Ino, stat.Ctim}
		if time.Since(time.Unix(stat.Ctim.Unix())) > tick {
			all[path] = now
		}
		for i, c := range earlier {
			if opened[i] != nil && c.Stamps[path] == now {
				equal = append(equal, opened[i])
			}
		}
		return equal
	})
}

// notes is the file that says with which snapshot a volume's files agree.
const notes = "stamps"

// agreed reads that; empty: with none.
func agreed(dir string) (c copied, err error) {
	f, err := os.Open(filepath.Join(dir, notes))
	if errors.Is(err, fs.ErrNotExist) {
		return c, nil
	}
	if err != nil {
		return c, err
	}
	defer f.Close()
	return c, gob.NewDecoder(bufio.NewReader(f)).Decode(&c)
}

func agree(dir string, c copied) error {
	path := filepath.Join(dir, notes)
	f, err := os.Create(path + shelf.Half)
	if err != nil {
		return err
	}
	w := bufio.NewWriter(f)
	if err := errors.Join(gob.NewEncoder(w).Encode(c), w.Flush(), f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(path+shelf.Half, path)
}
