package folders

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/volume/files/beneath"
)

// What a cover says during a move. The arguments are the hidden directory, how to mount the pool, and the files in that.
const (
	interrupted = `Rookery was moving this directory's files out of their volume. Start Rookery, or run
"rookery down --folders", and it goes on. Nothing is lost. If the data directory that it had
is lost, "rookery pools extract DISK --to DIRECTORY" gets all files. Without Rookery:

`
	wholeNotice = interrupted + `The pool has all files. Do not use those in %[1]s.
Copy them to another disk, as root. If the path does not exist, leave out ".withdrawn".

%[2]s  cp -a %[3]s /OTHER/DISK/
`
	splitNotice = interrupted + `THE DATA IS IN TWO HALVES. %[1]s has all names, but some of its files
are empty or lack their beginning. The pool has exactly what they lack. To join both on another
disk, run this here, as root:

  cp -a %[1]s /OTHER/DISK/files
%[2]s  cd %[3]s
  find . -type f -size +0c -exec dd if={} of=/OTHER/DISK/files/{} bs=1M conv=notrunc,sparse status=none \;
`
	movedNotice = `Rookery has moved this directory's files out of their volume. %s has all of them.
Start Rookery, or run "rookery down --folders", to put it in this directory's place.
`
)

func (p place) usualNotice() string {
	return fmt.Sprintf(notice, p.record.Namespace, p.record.Claim, p.hidden())
}

// tell has the cover say where the files are. The paths are relative to it, so they hold wherever its disk is mounted.
func (m mover) tell(holder folder.Holder) error {
	head := folder.Move{Volume: m.record.VolumeName, Hidden: m.hidden(), Files: holder}.String()
	format := wholeNotice
	switch holder {
	case folder.InHidden:
		return m.writeNotice(head + fmt.Sprintf(movedNotice, m.hidden()))
	case folder.InBoth:
		format = splitNotice
	}
	files, image, top := m.pool.Where()
	mount := ""
	if image != "" {
		mount = fmt.Sprintf("  mkdir -p /tmp/pool && mount -o ro,loop %s /tmp/pool\n", m.fromCover(image))
		files = "/tmp/pool" + strings.TrimPrefix(files, top)
	} else {
		files = m.fromCover(files)
	}
	return m.writeNotice(head + fmt.Sprintf(format, m.hidden(), mount, files))
}

// fromCover quotes a path for a shell that is in the cover.
func (p place) fromCover(path string) string {
	if relative, err := filepath.Rel(p.record.Path, path); err == nil {
		path = relative
	}
	return "'" + strings.ReplaceAll(path, "'", `'\''`) + "'"
}

// writeNotice overwrites it in place: a cover is known by that file, and any other in it counts as the user's.
func (p place) writeNotice(text string) error {
	return p.in(p.name, func(cover *os.File) error {
		note, err := os.OpenFile(filepath.Join(beneath.Self(fd(cover)), folder.Notice), os.O_WRONLY|unix.O_NOFOLLOW, 0)
		if err != nil {
			return err
		}
		_, err = note.WriteString(text)
		return errors.Join(err, note.Truncate(int64(len(text))), note.Sync(), note.Close())
	})
}
