// Package save is the client side of `rookery backup save`; package take makes the backup, in the daemon. This one
// downloads the state and the files of volumes, stores them in a directory or a bucket under a name that is free, and
// reads the file back. It also lists the backups in a store, for `rookery backup list`. The schedule does not use it.
package save

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/docker/go-units"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/admin/backup/incomplete"
	"github.com/rundigitalplatform/rookery/admin/backup/restic"
	"github.com/rundigitalplatform/rookery/admin/backup/restore"
	"github.com/rundigitalplatform/rookery/admin/backup/space"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/internal/blobstore"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/session"
)

// Cluster is the one that is saved.
type Cluster interface {
	// Backup returns the state and the identity, and the keys of Secrets.
	Backup(ctx context.Context) (*backup.Backup, error)
	Volumes(ctx context.Context) ([]inventory.Volume, error)
	// ReadVolume returns a tar archive of a PersistentVolume's files, which the caller closes.
	ReadVolume(ctx context.Context, volume string) (io.ReadCloser, error)
	// VolumeDeleted tells whether a PersistentVolume is gone or going.
	VolumeDeleted(ctx context.Context, volume string) (bool, error)
}

// Saver makes backups of a cluster. All fields but Progress are required.
type Saver struct {
	Cluster Cluster
	Out     io.Writer // is told of each volume, for a person
	// Progress wraps each volume and the stored file while they are read, and is closed with them; nil: none. A size
	// of 0 is not known.
	Progress func(label string, size int64, r io.ReadCloser) io.ReadCloser
}

// Request says what to save, and where.
type Request struct {
	To  string      // a directory, or s3://BUCKET/PREFIX
	Key *backup.Key // required
	// Volumes picks those whose files are saved; nil: none.
	Volumes func(all []inventory.Volume) ([]backup.Volume, error)
	// Named are the claims (NAMESPACE/NAME) that were asked for by name. The backup lacks one that is deleted while it
	// is made, whereas that is no failure for others.
	Named []string
	// Images: those that no registry has go into the file.
	Images bool
	// Restic gets the files of the volumes; nil: they are in the file.
	Restic restic.Cluster
	// Store is the one at To; nil: it is opened.
	Store blobstore.Store
}

// Saved is a backup that has been stored.
type Saved struct {
	Name   string // of the file
	Backup *backup.Backup
	// Contents is what was read back; nil: the store may be written and not read.
	Contents *restore.Contents
}

// Lacking returns why the backup is incomplete, or nil if it is not.
func (s *Saved) Lacking() error {
	b := *s.Backup
	if s.Contents != nil {
		b.Volumes, b.Images = s.Contents.Volumes, s.Contents.Images
	}
	return incomplete.Why(&b)
}

// Save makes a backup, and never replaces a file. A volume that cannot be read is no error here: see [Saved.Lacking].
func (s Saver) Save(ctx context.Context, r Request) (*Saved, error) {
	key, err := r.Key.ForReadBack()
	if err != nil {
		return nil, err
	}
	store, err := blobstore.OrOpen(r.Store, r.To)
	if err != nil {
		return nil, err
	}
	if err := s.awaitSettled(ctx, r); err != nil {
		return nil, err
	}
	var b *backup.Backup
	name, err := blobstore.FreeName(ctx, store, func() (_ string, err error) {
		if b, err = s.Cluster.Backup(ctx); err != nil {
			return "", err
		}
		return b.Name(key), nil
	})
	if err != nil {
		return nil, err
	}
	if err := s.addVolumes(ctx, b, r); err != nil {
		return nil, err
	}
	if r.Images {
		b.SaveImages()
	}
	if err := space.Check(ctx, store, r.To, b); err != nil {
		return nil, err
	}
	file, atMost := b.Open(key)
	defer file.Close()
	if err := blobstore.PutNew(ctx, store, name, file, atMost); err != nil {
		return nil, err
	}
	contents, err := restore.ReadBack(ctx, watchedStore{store, s}, name, key)
	if err != nil {
		return nil, fmt.Errorf("%w; do not rely on that file: check %s, and save again", err, r.To)
	}
	saved := &Saved{Name: name, Backup: b, Contents: contents}
	if saved.Lacking() != nil {
		if contents != nil {
			b = contents.Backup
		}
		if err := incomplete.Mark(ctx, store, name, b.Volumes); err != nil {
			fmt.Fprintln(s.Out, "Warning:", err)
		}
	}
	return saved, nil
}

// A backup waits so long for the end of an update or a restore, and looks so often. Somebody waits for the command.
const updatePatience, updatePoll = 3 * time.Minute, time.Second

// awaitSettled waits while one of the request's volumes is in an update or a restore. If that takes too long the backup
// is made all the same, for the other volumes, and is incomplete.
func (s Saver) awaitSettled(ctx context.Context, r Request) error {
	for waited := time.Duration(0); r.Volumes != nil && waited < updatePatience; waited += updatePoll {
		all, err := s.Cluster.Volumes(ctx)
		if err != nil {
			return fmt.Errorf("list volumes: %w", err)
		}
		chosen, err := r.Volumes(all)
		i := slices.IndexFunc(chosen, func(v backup.Volume) bool { return v.Unsettled != "" })
		if err != nil || i < 0 {
			return err
		}
		if waited == 0 {
			fmt.Fprintf(s.Out, "Waiting for the end of %s of claim %s\n", chosen[i].Unsettled, chosen[i].Shown())
		}
		if !backoff.Sleep(ctx, updatePoll) {
			return context.Cause(ctx)
		}
	}
	return nil
}

// addVolumes has the files of the request's volumes be read when the backup is written.
func (s Saver) addVolumes(ctx context.Context, b *backup.Backup, r Request) error {
	if r.Volumes == nil {
		return nil
	}
	all, err := s.Cluster.Volumes(ctx)
	if err != nil {
		return fmt.Errorf("list volumes: %w", err)
	}
	ctx = session.With(ctx, rand.Text())
	byName := map[string]inventory.Volume{}
	for _, v := range all {
		byName[v.Name] = v
	}
	b.Files = func(v backup.Volume) (io.ReadCloser, error) {
		fmt.Fprintf(s.Out, "Saving the files of claim %s, from %s\n", v.Shown(), cmp.Or(byName[v.Name].Peer, "-"))
		files, err := s.Cluster.ReadVolume(ctx, v.Name)
		if err != nil {
			return nil, err
		}
		return s.watch(v.Shown(), byName[v.Name].Used, files), nil
	}
	b.Deleted = func(v backup.Volume) (bool, error) {
		if slices.Contains(r.Named, v.Claim) {
			return false, nil
		}
		return s.Cluster.VolumeDeleted(ctx, v.Name)
	}
	b.Current = func() (current []backup.Volume, _ error) {
		all, err := s.Cluster.Volumes(ctx)
		for _, v := range all {
			current = append(current, backup.Volume{Name: v.Name, Unsettled: v.Unsettled})
		}
		return current, err
	}
	if b.Volumes, err = r.Volumes(all); err != nil || r.Restic == nil {
		return err
	}
	fmt.Fprintln(s.Out, "Saving the files of volumes with restic, on the peers that have them")
	return restic.SaveAll(ctx, r.Restic, b, func(v backup.Volume, saved restic.Saved) {
		fmt.Fprintf(s.Out, "Saved claim %s as restic snapshot %.8s (files: %d, read: %d, new data: %s)\n",
			v.Shown(), saved.Snapshot, saved.Files, saved.Read, units.BytesSize(float64(saved.Added)))
	})
}

func (s Saver) watch(label string, size int64, r io.ReadCloser) io.ReadCloser {
	if s.Progress == nil {
		return r
	}
	return s.Progress(label, size, r)
}

// watchedStore shows the progress of reading a file back.
type watchedStore struct {
	blobstore.Store
	saver Saver
}

func (w watchedStore) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	file, err := w.Store.Get(ctx, name)
	if err != nil {
		return nil, err
	}
	return w.saver.watch("Reading the backup back", blobstore.Size(file), file), nil
}

// List returns the files in a directory or a bucket that are named as backups are, of any cluster, by name. marked has
// the names of those that were marked as incomplete when they were made.
func List(ctx context.Context, address string) (files []blobstore.File, marked map[string]bool, err error) {
	store, err := blobstore.Open(address)
	if err != nil {
		return nil, nil, err
	}
	return ListIn(ctx, store)
}

// ListIn is [List] of a store that is open.
func ListIn(ctx context.Context, store blobstore.Store) (files []blobstore.File, marked map[string]bool, err error) {
	all, err := store.List(ctx)
	marked = map[string]bool{}
	for _, f := range all {
		if strings.HasPrefix(f.Name, "rookery-") && strings.Contains(f.Name, backup.Suffix) {
			marker := incomplete.Marker(f.Name)
			marked[f.Name] = slices.ContainsFunc(all, func(other blobstore.File) bool { return other.Name == marker })
			files = append(files, f)
		}
	}
	return files, marked, err
}
