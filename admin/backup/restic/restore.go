package restic

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/admin/backup"
)

// Restore puts the files of a backup's volume into an empty directory that nobody else uses. When it returns without an
// error all of them are on the disk; after an error a part may be there.
func (r Repository) Restore(ctx context.Context, v backup.Volume, dir string) error {
	at, err := r.mount(dir, v.Claim, true)
	if err != nil {
		return err
	}
	id, err := r.find(ctx, v)
	if err != nil {
		return err
	}
	help, err := r.ask(ctx, "restore", "--help")
	if err != nil {
		return err
	}
	// Without a lock, a repository that is read-only, full or locked by a lost machine serves, too. Each blob is checked
	// against its hash, so a prune at the same time can only make the restore fail.
	args := []string{"restore", id, "--target", at.top, "--no-lock", "--quiet"}
	if bytes.Contains(help, []byte("--sparse")) { // since 0.15
		args = append(args, "--sparse")
	}
	if err := r.run(ctx, call{args: args, mount: at}); err != nil {
		return err
	}
	top, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer top.Close()
	return unix.Syncfs(int(top.Fd()))
}

// Verify reads all files of a backup's volume, which checks their hashes, and writes nothing.
func (r Repository) Verify(ctx context.Context, v backup.Volume) error {
	id, err := r.find(ctx, v)
	if err != nil {
		return err
	}
	archive, w := io.Pipe()
	dumped := make(chan error, 1)
	go func() {
		dumped <- r.run(ctx, call{args: []string{"dump", id, "/", "--no-lock", "--quiet"}, stdout: w})
		w.Close()
	}()
	files, unreadable := countFiles(archive)
	_, rest := io.Copy(io.Discard, archive)
	if err := cmp.Or(<-dumped, unreadable, rest); err != nil {
		return err
	}
	if files != v.Files { // a dump ends without an error at a directory that it cannot read
		return fmt.Errorf("restic snapshot %.8s has %d of %d files: `restic check` says what is damaged", id, files, v.Files)
	}
	return nil
}

func countFiles(archive io.Reader) (files int64, err error) {
	for t := tar.NewReader(archive); ; {
		switch h, err := t.Next(); {
		case errors.Is(err, io.EOF):
			return files, nil
		case err != nil:
			return files, fmt.Errorf("read restic's dump: %w", err)
		case h.Typeflag == tar.TypeReg:
			files++
		}
	}
}
