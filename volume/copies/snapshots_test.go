package copies

import (
	"errors"
	"testing"
	"time"

	snapshotv1 "github.com/kubernetes-csi/external-snapshotter/client/v8/apis/volumesnapshot/v1"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// taken asks for a snapshot, and returns it when it can be used.
func (s *site) taken(name string, source snapshotv1.VolumeSnapshotContentSource) (content *snapshotv1.VolumeSnapshotContent) {
	s.t.Helper()
	all := s.kept.SnapshotV1().VolumeSnapshotContents()
	for peer := range s.dirs { // this API loses what is created while a watch begins
		s.eventually("snapshots are watched", func() bool {
			p := s.peer(peer).registry
			p.mu.Lock()
			defer p.mu.Unlock()
			return p.contents != nil
		})
	}
	_, err := all.Create(s.t.Context(), &snapshotv1.VolumeSnapshotContent{
		ObjectMeta: metav1.ObjectMeta{Name: name, Finalizers: []string{volume.FilesFinalizer}},
		Spec:       snapshotv1.VolumeSnapshotContentSpec{Driver: volume.Driver, DeletionPolicy: snapshotv1.VolumeSnapshotContentDelete, Source: source},
	}, metav1.CreateOptions{})
	s.must(err)
	s.eventually("the snapshot is ready", func() bool {
		content, err = all.Get(s.t.Context(), name, metav1.GetOptions{})
		return err == nil && content.Status != nil && *content.Status.ReadyToUse
	})
	return content
}

func (s *site) drop(content *snapshotv1.VolumeSnapshotContent, policy snapshotv1.DeletionPolicy) {
	s.t.Helper()
	all := s.kept.SnapshotV1().VolumeSnapshotContents()
	content.DeletionTimestamp, content.Spec.DeletionPolicy = new(metav1.Now()), policy
	_, err := all.Update(s.t.Context(), content, metav1.UpdateOptions{})
	s.must(err)
	s.eventually("the snapshot is gone", func() bool {
		_, err := all.Get(s.t.Context(), content.Name, metav1.GetOptions{})
		return err != nil
	})
}

var ofData = snapshotv1.VolumeSnapshotContentSource{VolumeHandle: new("data")}

// A snapshot stays as it was, here and where its copies are, whatever becomes of its volume.
func TestSnapshotOutlivesItsVolume(t *testing.T) {
	s := newSite(t, "a", "b")
	s.begin("a", "b", "monday")
	s.write("a", "large", string(make([]byte, 2<<20)))
	s.end()
	s.copied("b")
	line := &wire{breaks: 1 << 30}
	s.change(func() { s.wire = line })
	s.write("a", "file", "monday")
	name := volume.ContentPrefix + "1"
	content := s.taken(name, ofData)
	if status := content.Status; *status.SnapshotHandle != name || time.Since(time.Unix(0, *status.CreationTime)) > time.Minute {
		t.Errorf("its status is %+v", status)
	}
	id := content.Annotations[volume.FromAnnotation]
	s.eventually("b has it", func() bool { return s.inventory("b").Data[name].Head.Snapshot == id })
	line.mu.Lock()
	if line.sent > 1<<20 {
		t.Errorf("%d bytes were sent to a peer that has a copy of the volume", line.sent)
	}
	line.mu.Unlock()
	s.write("a", "file", "tuesday")
	s.end()
	s.tell(func(pv *v1.PersistentVolume) { pv.DeletionTimestamp = new(metav1.Now()) })
	for _, home := range []string{"a", "b"} {
		_, kept := s.keptOn(home, lifecycle.Deleted)
		s.must(s.peer(home).Discard(t.Context(), home, kept.Kept.ID))
		s.create("from-"+home, map[string]string{volume.HomeAnnotation: home, volume.SourceAnnotation: name + "/" + id})
		s.finds(home, "from-"+home, "monday")
	}
	s.drop(content, snapshotv1.VolumeSnapshotContentDelete)
	for _, peer := range []string{"a", "b"} {
		s.eventually(peer+" has deleted it", func() bool { _, has := s.inventory(peer).Data[name]; return !has })
	}
}

// What the user wants to have retained stays, and can be had again. Nothing is judged by a peer that may be behind.
func TestRetainedSnapshot(t *testing.T) {
	s := newSite(t, "a")
	s.begin("a", "", "monday")
	lost, retained := volume.ContentPrefix+"lost", volume.ContentPrefix+"retained"
	s.taken(lost, ofData)
	s.drop(s.taken(retained, ofData), snapshotv1.VolumeSnapshotContentRetain)
	if name, kept := s.keptOn("a", lifecycle.Retained); name != retained || kept.Kept.Life >= 0 {
		t.Errorf("%s is kept as %+v", name, kept.Kept)
	}
	s.peer("a").stop()
	s.must(s.kept.SnapshotV1().VolumeSnapshotContents().Delete(t.Context(), lost, metav1.DeleteOptions{}))
	s.change(func() { s.behind = errors.New("no majority") })
	s.start("a")
	s.finds("a", "data", "monday")
	if d, has := s.inventory("a").Data[lost]; !has || d.Kept != nil {
		t.Errorf("a peer that may be behind has judged a snapshot: %+v", d)
	}
	s.change(func() { s.behind = nil })
	if name, kept := s.keptOn("a", lifecycle.Orphaned); name != lost || kept.Kept.Life != lifecycle.KeepDiverged {
		t.Errorf("%s is kept as %+v", name, kept.Kept)
	}
	content := s.taken(volume.ContentPrefix+"again", snapshotv1.VolumeSnapshotContentSource{SnapshotHandle: &retained})
	if *content.Status.SnapshotHandle != retained {
		t.Errorf("its status is %+v", content.Status)
	}
}
