package copies

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	snapshotv1 "github.com/kubernetes-csi/external-snapshotter/client/v8/apis/volumesnapshot/v1"
	snapshotlisters "github.com/kubernetes-csi/external-snapshotter/client/v8/listers/volumesnapshot/v1"
	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// stored is a record with the objects that it was read from: a PersistentVolume and its claim, or a content.
type stored struct {
	lifecycle.Record
	pv      *v1.PersistentVolume
	claim   *v1.PersistentVolumeClaim
	content *snapshotv1.VolumeSnapshotContent
}

// records are those of all volumes at a time. They are never changed.
type records struct {
	sorted  []lifecycle.Record
	byName  map[string]*stored
	byClaim map[string]string // names, by NAMESPACE/NAME
	synced  bool
	read    time.Duration // when
	shrunk  time.Duration // when one was last found gone
}

// registry reads records from the informers, and writes them to the API.
type registry struct {
	job

	mu       sync.Mutex
	contents snapshotlisters.VolumeSnapshotContentLister // nil: there are none, or they are not all known yet
	ending   map[string]*stored                          // see [registry.heard]
	synced   bool                                        // see [registry.synchronize]
	last     records                                     // only read and parse use it
}

// heard is told of each object that is new, changed or gone. A record may go before a plan has seen that it is being
// deleted, so it counts until this peer has noted that.
func (reg *registry) heard(obj any) {
	s := &stored{}
	switch obj := obj.(type) {
	case *v1.PersistentVolume:
		if volume.Name(obj) != "" && volume.Ends(obj) {
			s.Record, s.pv = volume.RecordOf(obj, nil), obj
		}
	case *snapshotv1.VolumeSnapshotContent:
		s.Record, _ = volume.RecordOfContent(obj)
		s.content = obj
	}
	if s.Ending {
		reg.mu.Lock()
		reg.ending[s.Name] = s
		reg.mu.Unlock()
	}
	reg.Changed()
}

// lingering are the records that are gone from the informers, and whose deletion this peer has still to note.
func (reg *registry) lingering(there []*stored) (all []*stored) {
	reg.mu.Lock()
	ending := maps.Clone(reg.ending)
	reg.mu.Unlock()
	for name, s := range ending {
		i := slices.IndexFunc(there, func(s *stored) bool { return s.Name == name })
		l, _ := reg.lookup(name)
		switch {
		case i >= 0 && there[i].Ending:
		case i >= 0 && revision(there[i].Version) < revision(s.Version): // they were read before
		case i >= 0 || !exists(l) || l.Kept != nil:
			reg.mu.Lock()
			if reg.ending[name] == s {
				delete(reg.ending, name)
			}
			reg.mu.Unlock()
		default:
			all = append(all, s)
		}
	}
	return all
}

// read takes the records from the informers.
func (reg *registry) read() (records, error) {
	began := reg.now()
	reg.mu.Lock()
	before, synced, lister := reg.last, reg.synced, reg.contents
	reg.mu.Unlock()
	volumes, err := reg.cfg.Volumes.Lister().List(labels.Everything())
	var contents []*snapshotv1.VolumeSnapshotContent
	if err == nil && lister != nil {
		contents, err = lister.List(labels.Everything())
	}
	if err != nil {
		return records{}, fmt.Errorf("list volumes and snapshots: %w", err)
	}
	all := reg.parse(volumes, contents)
	all = append(all, reg.lingering(all)...)
	now := records{
		sorted: make([]lifecycle.Record, len(all)), byName: make(map[string]*stored, len(all)),
		byClaim: make(map[string]string, len(volumes)), synced: synced, read: began,
	}
	for i, s := range all {
		now.sorted[i] = s.Record
	}
	now.sorted = volume.SortRecords(now.sorted)
	for _, s := range all {
		i, _ := slices.BinarySearchFunc(now.sorted, s.Name, byName)
		if r := &now.sorted[i]; r.Version == s.Version && r.Claim == s.Claim {
			now.byName[s.Name] = s
		}
		// A volume that was released has the name of its claim still, and a new claim may have that too.
		if s.pv != nil && (s.Manifest != "" || now.byClaim[s.Claim] == "") {
			now.byClaim[s.Claim] = s.Name
		}
	}
	now.shrunk = before.shrunk
	for name := range before.byName {
		if now.byName[name] == nil {
			now.shrunk = began
		}
	}
	reg.last = now
	return now, nil
}

// parse returns the records of those objects that are ours. It reuses the last ones where the objects are the same.
func (reg *registry) parse(volumes []*v1.PersistentVolume, contents []*snapshotv1.VolumeSnapshotContent) []*stored {
	all := make([]*stored, 0, len(volumes)+len(contents))
	for _, pv := range volumes {
		var claim *v1.PersistentVolumeClaim
		if reg.cfg.Claims != nil {
			claim = volume.ClaimOf(pv, reg.cfg.Claims.Lister())
		}
		if known := reg.last.byName[volume.Name(pv)]; known != nil && known.pv == pv && known.claim == claim {
			all = append(all, known)
		} else if volume.Name(pv) != "" {
			all = append(all, &stored{Record: volume.RecordOf(pv, claim), pv: pv, claim: claim})
		}
	}
	for _, content := range contents {
		if known := reg.last.byName[content.Name]; known != nil && known.content == content {
			all = append(all, known)
		} else if r, ours := volume.RecordOfContent(content); ours {
			all = append(all, &stored{Record: r, content: content})
		}
	}
	return all
}

// synchronize notes when the informers have been as new as the cluster for the first time. Before that this peer may
// have the state of when it was last turned off, and deletes nothing. It returns false if ctx ends first.
func (reg *registry) synchronize(ctx context.Context) bool {
	for ctx.Err() == nil {
		err := reg.cfg.Current(ctx)
		if err == nil {
			err = errors.Join(reg.catchUp(ctx), reg.catchUpContents(ctx))
		}
		if err == nil {
			reg.mu.Lock()
			reg.synced = true
			reg.mu.Unlock()
			return true
		}
		reg.cfg.Log.Debug("volumes are known only as they were", "err", err)
		backoff.Sleep(ctx, 250*time.Millisecond)
	}
	return false
}

// catchUp waits until the informer has the PersistentVolumes that the API has now.
func (reg *registry) catchUp(ctx context.Context) error {
	list, err := reg.cfg.Client.CoreV1().PersistentVolumes().List(ctx, metav1.ListOptions{})
	for i := 0; err == nil && i < len(list.Items); i++ {
		err = reg.seen(ctx, &list.Items[i])
	}
	return err
}

func (reg *registry) catchUpContents(ctx context.Context) error {
	list, err := reg.cfg.Snapshots.SnapshotV1().VolumeSnapshotContents().List(ctx, metav1.ListOptions{})
	if apierrors.IsNotFound(err) {
		return nil // the API does not have the kind yet
	}
	for i := 0; err == nil && i < len(list.Items); i++ {
		err = reg.seen(ctx, &list.Items[i])
	}
	return err
}

// late is how far an informer may be behind the API.
const late = 2 * time.Second

// seen waits until the informer has an object as it is, or a later version.
func (reg *registry) seen(ctx context.Context, obj metav1.Object) error {
	for until := time.Now().Add(late); ; backoff.Sleep(ctx, 2*time.Millisecond) {
		if have := reg.cached(obj); have != nil && revision(have.GetResourceVersion()) >= revision(obj.GetResourceVersion()) {
			return nil
		}
		if ctx.Err() != nil || time.Now().After(until) {
			return fmt.Errorf("this peer has not received the current state of %s yet", obj.GetName())
		}
	}
}

// cached is the informer's version of an object; nil: it has none.
func (reg *registry) cached(obj metav1.Object) metav1.Object {
	reg.mu.Lock()
	contents := reg.contents
	reg.mu.Unlock()
	if _, is := obj.(*v1.PersistentVolume); is {
		if pv, err := reg.cfg.Volumes.Lister().Get(obj.GetName()); err == nil {
			return pv
		}
	} else if contents != nil {
		if content, err := contents.Get(obj.GetName()); err == nil {
			return content
		}
	}
	return nil
}

// revision orders the versions of an object. One that has none is the oldest.
func revision(version string) uint64 {
	n, _ := strconv.ParseUint(version, 10, 64)
	return n
}

// writeTime bounds the writing of a record.
const writeTime = 5 * time.Second

// write writes records in their order, each only if its object is as it was read. It returns when the next plan has them.
func (reg *registry) write(ctx context.Context, from records, all []lifecycle.Record) (err error) {
	ctx, cancel := context.WithTimeout(ctx, writeTime)
	defer cancel()
	var written []metav1.Object
	for i := 0; err == nil && i < len(all); i++ {
		var obj metav1.Object
		if s := from.byName[all[i].Name]; s.content != nil {
			obj, err = reg.writeContent(ctx, s.content.DeepCopy(), all[i])
		} else {
			obj, err = reg.writeVolume(ctx, s.pv.DeepCopy(), all[i])
		}
		if err == nil {
			written = append(written, obj)
		}
	}
	for _, obj := range written {
		err = errors.Join(err, reg.seen(ctx, obj))
	}
	return err
}

func (reg *registry) writeVolume(ctx context.Context, pv *v1.PersistentVolume, r lifecycle.Record) (metav1.Object, error) {
	if err := volume.WriteRecord(pv, r); err != nil {
		return nil, err
	}
	return reg.cfg.Client.CoreV1().PersistentVolumes().Update(ctx, pv, metav1.UpdateOptions{})
}

// release lets the deletion of a record go on.
func (reg *registry) release(ctx context.Context, s *stored) (err error) {
	ctx, cancel := context.WithTimeout(ctx, writeTime)
	defer cancel()
	if s.content != nil {
		content := s.content.DeepCopy()
		content.Finalizers = nil
		_, err = reg.cfg.Snapshots.SnapshotV1().VolumeSnapshotContents().Update(ctx, content, metav1.UpdateOptions{})
	} else {
		pv := s.pv.DeepCopy()
		pv.Finalizers = nil
		_, err = reg.cfg.Client.CoreV1().PersistentVolumes().Update(ctx, pv, metav1.UpdateOptions{})
	}
	if err == nil {
		backoff.Sleep(ctx, 50*time.Millisecond) // the informer hears of it; else it is done again, in vain
	}
	return err
}

// tell makes an event of a volume and of its claim, or of this peer if these are gone.
func (reg *registry) tell(s *stored, e lifecycle.Event) {
	if s != nil && s.pv != nil {
		volume.Tell(reg.cfg.Events, s.pv, e)
	} else if e.Warning {
		reg.cfg.Events.Event(&v1.ObjectReference{Kind: "Node", Name: reg.cfg.Peer}, v1.EventTypeWarning, e.Reason, e.Message)
	}
}
