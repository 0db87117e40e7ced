// Package incomplete decides whether a new backup is incomplete, and marks it with a small file beside it. The backup
// itself says so only at its end, and only with its key. Packages save, schedule and restore use it.
package incomplete

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"

	"github.com/rundigitalplatform/rookery/admin/backup"
)

// Marker is the name of that file. It neither begins nor ends as that of a backup.
func Marker(name string) string {
	stem, _, _ := strings.Cut(name, backup.Suffix)
	return "incomplete-" + stem
}

// Store has the backup. Package blobstore has such.
type Store interface {
	Put(ctx context.Context, name string, r io.Reader, atMost int64) error
	Get(ctx context.Context, name string) (io.ReadCloser, error)
}

// Mark stores the marker of a backup. It names the PersistentVolumes whose files are missing, and not their claims,
// since it is not encrypted.
func Mark(ctx context.Context, store Store, name string, volumes []backup.Volume) error {
	missing := ""
	for _, v := range volumes {
		if v.Lacks != "" {
			missing += v.Name + "\n"
		}
	}
	if err := store.Put(ctx, Marker(name), strings.NewReader(missing), int64(len(missing))); err != nil {
		return fmt.Errorf("mark %s as incomplete for `rookery backup list`: %w", name, err)
	}
	return nil
}

// Missing are the PersistentVolumes that a backup's marker names; none without a marker, or of earlier versions.
func Missing(ctx context.Context, store Store, name string) ([]string, error) {
	file, err := store.Get(ctx, Marker(name))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	defer file.Close()
	text, err := io.ReadAll(io.LimitReader(file, 1<<20))
	return strings.Fields(string(text)), err
}
