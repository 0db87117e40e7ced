// Package restore is the former place of the package that verifies and restores backups.
//
// Deprecated: use [github.com/rundigitalplatform/rookery/admin/backup/restore], which has the same names.
package restore

import (
	"context"
	"io"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/admin/backup/restore"
	"github.com/rundigitalplatform/rookery/internal/blobstore"
)

// These are the types of admin/backup/restore.
type (
	Action   = restore.Action
	Cluster  = restore.Cluster
	Contents = restore.Contents
	Options  = restore.Options
	Plan     = restore.Plan
	Request  = restore.Request
	Step     = restore.Step
	Target   = restore.Target
)

// These are the constants of admin/backup/restore.
const (
	ArchiveAnnotation = restore.ArchiveAnnotation
	Create            = restore.Create
	Resume            = restore.Resume
	Update            = restore.Update
	Keep              = restore.Keep
	Skip              = restore.Skip
)

// Read is [restore.Read].
func Read(ctx context.Context, file io.Reader, o Options) (*Contents, error) {
	return restore.Read(ctx, file, o)
}

// ReadBack is [restore.ReadBack].
func ReadBack(ctx context.Context, store blobstore.Store, name string, key *backup.Key) (*Contents, error) {
	return restore.ReadBack(ctx, store, name, key)
}

// ReadState is [restore.ReadState].
func ReadState(file io.Reader, o Options) (*backup.Backup, error) { return restore.ReadState(file, o) }
