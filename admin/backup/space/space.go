// Package space refuses a backup that will not fit at its destination, before any of it is written. Packages save and
// schedule use it.
package space

import (
	"context"
	"fmt"
	"math"

	"github.com/docker/go-units"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/internal/blobstore"
)

// Check fails if the store, which is at the address to, has less space than b is expected to take. The size of a
// compressed file is only an estimate, so a directory also ends a write before its disk is full.
func Check(ctx context.Context, store blobstore.Store, to string, b *backup.Backup) error {
	spare, err := blobstore.Spare(ctx, store)
	if err != nil || spare == math.MaxInt64 {
		return err
	}
	// Without a list, as of a directory that may only be written, the estimate is that of a first backup.
	listed, _ := store.List(ctx)
	if need := expected(b.Cluster, b.DataBytes(), listed); need > spare {
		return fmt.Errorf("the backup needs at least %s, and %s has %s to spare: delete something there, "+
			"or use a larger disk", units.BytesSize(float64(need)), to, units.BytesSize(float64(spare)))
	}
	return nil
}

// expected is a low estimate for a backup of so much data: half of it, or less if the cluster's newest backup shows
// that it compresses better.
func expected(cluster string, data int64, listed []blobstore.File) int64 {
	need := data / 2
	for _, f := range listed { // by name, and so by time
		if backup.IsOf(cluster, f.Name) {
			need = min(data/2, f.Bytes)
		}
	}
	return need
}
