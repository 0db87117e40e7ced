package restore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/cluster/keyring"
	"github.com/rundigitalplatform/rookery/internal/blobstore"
	"github.com/rundigitalplatform/rookery/volume/files/archive"
)

// File is a stored backup. Each method reads it anew from its beginning, with Key instead of the key of its [Options].
type File struct {
	Address string      // a path, or s3://BUCKET/FILE
	Key     *backup.Key // nil: none
	// Progress wraps the file while it is read, and is closed with it; nil: none. A size of 0 is not known.
	Progress func(label string, size int64, file io.ReadCloser) io.ReadCloser
	// Restic reads all files of a volume in a restic repository, for [File.Verify]; nil: they are not read.
	Restic func(ctx context.Context, in backup.Repository, v backup.Volume) error
	// Store has the file; nil: the one that Address names.
	Store blobstore.Store
}

func (f File) open(ctx context.Context) (io.ReadCloser, error) {
	if blobstore.NamesDirectory(f.Address) {
		return nil, fmt.Errorf("%s is a directory: name one backup in it; `rookery backup list '%[1]s'` lists them", f.Address)
	}
	at, name := blobstore.Split(f.Address)
	store, err := blobstore.OrOpen(f.Store, at)
	if err != nil {
		return nil, err
	}
	file, err := store.Get(ctx, name)
	if errors.Is(err, fs.ErrNotExist) && at == "." {
		err = fmt.Errorf("%w: name it with its directory or bucket, which `rookery backup schedule` shows", err)
	}
	if err != nil || f.Progress == nil {
		return file, err
	}
	return f.Progress("Reading the backup", blobstore.Size(file), file), nil
}

// Scan reads the backup to its end, and keeps neither its state nor its files.
func (f File) Scan(ctx context.Context) (*backup.Backup, error) {
	file, err := f.open(ctx)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return backup.Scan(file, f.Key, backup.Visitor{})
}

// Read is [Read] of the file.
func (f File) Read(ctx context.Context, o Options) (*Contents, error) {
	file, err := f.open(ctx)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	o.Key = f.Key
	return Read(ctx, file, o)
}

// ReadState is [ReadState] of the file.
func (f File) ReadState(ctx context.Context, o Options) (*backup.Backup, error) {
	file, err := f.open(ctx)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	o.Key = f.Key
	return ReadState(file, o)
}

// Verify reads the backup as a restore does. The error is nil only if the backup is whole and has all volumes that it
// was to have. With an error there may still be Contents: what is whole in the file, which a salvage would restore.
// Of a damaged file, [Options.Each] may get an object twice.
func (f File) Verify(ctx context.Context, o Options) (*Contents, error) {
	contents, damage := f.Read(ctx, o)
	if damage == nil {
		if err := f.verifyRestic(ctx, contents); err != nil {
			return nil, err
		}
		return contents, contents.Lacking()
	}
	if !errors.Is(damage, backup.ErrDamaged) {
		return nil, damage
	}
	o.Salvage = true
	contents, err := f.Read(ctx, o)
	if err == nil {
		err = f.verifyRestic(ctx, contents)
	}
	if err != nil {
		return nil, errors.Join(damage, err)
	}
	return contents, errors.Join(damage, contents.Lacking())
}

// verifyRestic notes in c what has come of reading its volumes' snapshots. The error is that of ctx.
func (f File) verifyRestic(ctx context.Context, c *Contents) error {
	if c.Restic == nil || f.Restic == nil {
		return nil
	}
	for i := range c.Volumes {
		v := &c.Volumes[i]
		if v.Lacks != "" {
			continue
		}
		if err := f.Restic(ctx, *c.Restic, *v); err != nil {
			v.Lacks = err.Error()
		} else {
			c.Files[v.Name] = archive.Contents{Files: v.Files, Bytes: v.Bytes}
		}
	}
	return context.Cause(ctx)
}

// ReadSecretsKeys reads a user's copy of the keys of Secrets; none if path is "".
func ReadSecretsKeys(path string) ([]keyring.Key, error) {
	if path == "" {
		return nil, nil
	}
	if _, err := os.Stat(path); err != nil {
		return nil, fmt.Errorf("read the keys of Secrets: %w; name a file with what `rookery backup keys` printed", err)
	}
	return keyring.File{Path: path}.Read()
}
