package contents

import (
	"bytes"
	"fmt"
	"path"

	"github.com/rundigitalplatform/rookery/api/alias"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/internal/printable"
	"github.com/rundigitalplatform/rookery/volume/store/shelf"
)

// Store says where a pool has its replicated volumes.
type Store struct {
	Dir   string // relative to the pool's
	Image bool   // replicated/pool.img has to be mounted there
}

// ClaimedFile is the name that a single file has in its volume.
const ClaimedFile = "file"

// The README's commands are the lines that begin with four spaces; tests run them.
const (
	title = "Your files are in this directory, a pool of Rookery.\n"
	intro = title + `It is the pool %s of the peer %s, in the site %s.

With Rookery's program, but no cluster or key, this lists them, and with --to DIRECTORY copies them:
  rookery pools extract THIS-DIRECTORY

Without it, become root, go to this directory, and follow the steps. Do not change anything here.

* Choose a new directory on a disk with enough room.
    TO=/root/recovered
    mkdir -m 700 "$TO"
`
	mountImage = `
* Mount the image read-only, unless it is mounted already.
    mountpoint -q replicated/pool || mount -o ro,loop replicated/pool.img replicated/pool

  If that fails, the machine has probably crashed, and the last writes are in a log that btrfs has to replay.
  That changes the image, so do it in a copy:
    mountpoint -q replicated/pool || cp --sparse=always replicated/pool.img "$TO"/pool.img
    mountpoint -q replicated/pool || mount -o loop "$TO"/pool.img replicated/pool

  Without room for a copy, mount with -o ro,loop,rescue=nologreplay. A primary then LACKS THE LAST MINUTE of
  writes, also those that a database has confirmed. For a damaged image, try -o ro,loop,rescue=all.
`
	copyFiles = `
* Copy what you need. A primary has the files that the application wrote on this peer. The others are snapshots,
  named by their time in UTC, and the command takes the newest. Another disk may have newer data.
  Only Rookery's program adds to a snapshot the writes in replicated/journal, which can be those of five minutes.
`
	releases = `
* A directory %s/*.withdrawn is NOT IN THIS LIST, and has a part of a folder that was being released.
  %s in that folder says how to join the two parts.
`
	unmountImage = `
* Unmount the image, unless it was mounted before. Then delete "$TO"/pool.img, if you have made it.
    umount replicated/pool
`
	// snapshotID matches the IDs of snapshots, and not the names of unfinished ones.
	snapshotID = "????????-??????.???-????????"
)

// readme says in words what a table does, and how to get the files with standard tools.
func readme(p Pool, store Store) []byte {
	var b bytes.Buffer
	fmt.Fprintf(&b, intro, printable.Line(p.Name), printable.Line(p.Peer), printable.Line(p.Site))
	if store.Image {
		b.WriteString(mountImage)
	}
	b.WriteString(copyFiles)
	points := 0
	for i, target := range Targets(p.Volumes) {
		if v := p.Volumes[i]; v.Role == Snapshot {
			points++
		} else {
			v.instruct(&b, store, target)
		}
	}
	if points > 0 {
		fmt.Fprintf(&b, "\n  Older states are in %s/snapcontent-*; %s says whose they are.\n", store.Dir, File)
	} else if len(p.Volumes) == 0 {
		b.WriteString("\n  The pool has no volumes.\n")
	}
	fmt.Fprintf(&b, releases, store.Dir, folder.Notice)
	if store.Image {
		b.WriteString(unmountImage)
	}
	return b.Bytes()
}

// instruct writes what a volume is, and the commands that copy it.
func (v Volume) instruct(b *bytes.Buffer, store Store, target string) {
	fmt.Fprintf(b, "\n  # %s\n", v)
	if v.Released {
		b.WriteString("  # Its project was down, so that folder has the files itself, and maybe newer ones.\n")
	}
	if above := path.Dir(target); above != "." {
		fmt.Fprintf(b, "    mkdir -p \"$TO\"/%s\n", alias.Quote(above))
	}
	fmt.Fprintf(b, "    cp -a %s \"$TO\"/%s\n", v.source(store), alias.Quote(target))
}

// source is a shell's word for the volume's files.
func (v Volume) source(store Store) (word string) {
	switch name := alias.Quote(v.Name); {
	case v.Local:
		word = path.Join("local", name, "data")
	case v.Files:
		word = path.Join(store.Dir, name, shelf.Files)
	default:
		word = fmt.Sprintf(`"$(ls -d %s | tail -n 1)"`, path.Join(store.Dir, name, snapshotID))
	}
	if v.File {
		word += "/" + ClaimedFile
	}
	return word
}
