// Package incomplete marks a stored backup that lacks a volume or files, with an empty file beside it. The backup itself
// tells that only at its end, and only with its key. Packages save and schedule use it.
package incomplete

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/rundigitalplatform/rookery/backup"
)

// Marker is the name of that file. It neither begins nor ends as that of a backup.
func Marker(name string) string {
	stem, _, _ := strings.Cut(name, backup.Suffix)
	return "incomplete-" + stem
}

// Store has the backup. Package blobstore has such.
type Store interface {
	Put(ctx context.Context, name string, r io.Reader, atMost int64) error
}

// Mark stores the marker of a backup.
func Mark(ctx context.Context, store Store, name string) error {
	if err := store.Put(ctx, Marker(name), strings.NewReader(""), 0); err != nil {
		return fmt.Errorf("mark %s as incomplete for `rookery backup list`: %w", name, err)
	}
	return nil
}
