// Package files gives out the files of this machine's PersistentVolumes: to pods, and as tar archives for exports and
// backups. It also unpacks archives into empty volumes, and keeps everybody else out of those until they are whole.
package files

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/files/archive"
	"github.com/rundigitalplatform/rookery/volume/session"
	"github.com/rundigitalplatform/rookery/volume/store/plain"
)

// Replicated are the volumes that have copies on other peers. Package copies has them.
type Replicated interface {
	Disk() (volume.Snapshotter, error)
	Open(ctx context.Context, pv *v1.PersistentVolume) (string, error)
	// Now is the path of a snapshot that lasts until done is called.
	Now(ctx context.Context, name string) (path string, done func() error, err error)
	// Snapshot is like Now, but gives out the snapshot without making files of it.
	Snapshot(ctx context.Context, name string) (path string, done func() error, err error)
	// Outdated reports whether a path from Open no longer leads to the volume's files.
	Outdated(name, path string) bool
}

// Agent runs the pods. The node's agent is one.
type Agent interface {
	// User names a pod here that uses a claim; "": none does.
	User(namespace, claim string) (pod string)
	VolumeChanged(pv *v1.PersistentVolume)
}

// Config is what [Volumes] need; all but Use is required.
type Config struct {
	Self       string
	Client     kubernetes.Interface
	Cached     corelisters.PersistentVolumeLister
	Local      volume.Store
	Replicated Replicated
	Agent      Agent
	// Use keeps the files of a volume where they are until done is called, and fails while they are being moved.
	Use func(name string) (done func(), err error)
	// Live returns the way to read the local volume whose files are in dir.
	Live func(name, dir string) (plain.Live, error)
	// Beside returns the other volumes of the pods that use a volume here.
	Beside func(*v1.PersistentVolume) []*v1.PersistentVolume
	Log    *slog.Logger
}

// Volumes are the PersistentVolumes of this machine, of either kind. Its methods may be called concurrently.
type Volumes struct {
	cfg     Config
	fills   fills
	moments session.Unread[*plain.Moment]
}

// New returns volumes of which none is being filled.
func New(cfg Config) *Volumes { return &Volumes{cfg: cfg} }

// These are why nobody gets the files of a volume yet: it has a part of them at most.
var (
	errFilling = volume.UnderWay("an archive is being unpacked into the volume")
	errAwaits  = errors.New("its files are still in a backup: put them back with `rookery backup restore FILE --volumes`, " +
		"or run the restore of its namespace or claim again")
	errUnfinished = errors.New("an import into the volume was interrupted: run `rookery volumes import` again, " +
		"or delete the claim")
)

// awaited says what a volume waits for that has no files yet.
func awaited(pv *v1.PersistentVolume) error {
	if volume.AwaitsImport(pv) {
		return fmt.Errorf("it waits for its first files: run `rookery compose up` again, "+
			"or `tar c -C DIRECTORY . | rookery volumes import - %s`", volume.RecordOf(pv, nil).Shown())
	}
	return errAwaits
}

func claimOf(pv *v1.PersistentVolume) string {
	if ref := pv.Spec.ClaimRef; ref != nil {
		return ref.Namespace + "/" + ref.Name
	}
	return ""
}

// Store is the store of a volume's kind.
func (v *Volumes) Store(pv *v1.PersistentVolume) (volume.Store, error) {
	if volume.Kind(pv) == volume.KindReplicated {
		return v.cfg.Replicated.Disk()
	}
	return v.cfg.Local, nil
}

// Withheld is an error while a volume is being filled, or waits for that.
func (v *Volumes) Withheld(pv *v1.PersistentVolume) error {
	if v.fills.busy(claimOf(pv)) {
		return errFilling
	}
	if pv.Annotations[volume.AwaitsAnnotation] != "" {
		return awaited(pv)
	}
	return nil
}

// Use is [Config.Use], for whoever but a pod works with a volume's directory.
func (v *Volumes) Use(pv *v1.PersistentVolume) (done func(), err error) {
	if v.cfg.Use == nil {
		return func() {}, nil
	}
	return v.cfg.Use(volume.Name(pv))
}

// Settle completes an import into a volume's directory that lacked only its last step, and fails if it lacks more.
func (v *Volumes) Settle(dir string) error { return settle(dir) }

// Open implements mounts.Store.
func (v *Volumes) Open(ctx context.Context, pv *v1.PersistentVolume) (string, error) {
	if err := v.Withheld(pv); err != nil { // before it is moved: a copy of nothing is worse than none
		return "", err
	}
	done, err := v.Use(pv)
	if err != nil {
		return "", err
	}
	defer done() // a move that begins later ends the pod
	path, err := v.open(ctx, pv)
	if err != nil {
		return "", err
	}
	if err := settle(path); err != nil {
		return "", err
	}
	return path, nil
}

// Outdated reports whether a path from Open no longer leads to the files of a replicated volume.
func (v *Volumes) Outdated(name, path string) bool {
	return v.cfg.Replicated.Outdated(name, path)
}

func (v *Volumes) open(ctx context.Context, pv *v1.PersistentVolume) (string, error) {
	if volume.Kind(pv) == volume.KindReplicated {
		return v.cfg.Replicated.Open(ctx, pv)
	}
	return v.cfg.Local.Path(volume.Name(pv))
}

// Home is the peer that has a volume's files.
func (v *Volumes) Home(ctx context.Context, name string) (string, error) {
	pv, err := v.cfg.Client.CoreV1().PersistentVolumes().Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return "", err
	}
	if home := volume.Home(pv); home != "" {
		return home, nil
	}
	return "", fmt.Errorf("volume %s is not managed by Rookery: read it where it is", name)
}

// Read writes an archive of a volume whose home this is, as it is at one moment.
func (v *Volumes) Read(ctx context.Context, name string, w io.Writer) error {
	return v.Visit(ctx, name, func(dir string, _ bool) error { return archive.Write(ctx, w, dir) })
}

// Visit calls read with the files of a volume whose home this is, as they are at one moment; read must change nothing.
// copied means that they are a temporary copy of a local volume, with other inodes. For a local volume, Visit can fail
// after read has succeeded: see [plain.Moment.Visit].
func (v *Volumes) Visit(ctx context.Context, name string, read func(dir string, copied bool) error) error {
	pv, err := v.cfg.Cached.Get(name)
	if apierrors.IsNotFound(err) { // the cache is empty when the daemon starts
		pv, err = v.cfg.Client.CoreV1().PersistentVolumes().Get(ctx, name, metav1.GetOptions{})
	}
	if err != nil {
		return err
	}
	if err := v.Withheld(pv); err != nil {
		return err
	}
	if volume.Kind(pv) != volume.KindReplicated {
		return v.visitLocal(ctx, pv, read)
	}
	path, done, err := v.Snapshot(ctx, volume.Name(pv))
	if err != nil {
		return err
	}
	return errors.Join(read(path, false), done())
}

// Snapshot is the path of a replicated volume's files as they are now, until done is called.
func (v *Volumes) Snapshot(ctx context.Context, name string) (path string, done func() error, err error) {
	if path, done, err = v.cfg.Replicated.Snapshot(ctx, name); err != nil || !archive.Staged(path) {
		return path, done, err
	}
	if err := done(); err != nil { // an import has to be completed, which a snapshot does not allow
		return "", nil, err
	}
	if path, done, err = v.cfg.Replicated.Now(ctx, name); err != nil {
		return "", nil, err
	}
	if err := settle(path); err != nil {
		return "", nil, errors.Join(err, done())
	}
	return path, done, nil
}
