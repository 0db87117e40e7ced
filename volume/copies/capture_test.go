package copies

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	snapshotv1 "github.com/kubernetes-csi/external-snapshotter/client/v8/apis/volumesnapshot/v1"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// freeze is the Freeze of all peers.
func (s *site) freeze(_ context.Context, name string) (func() error, bool, error) {
	var err error
	s.with(func() {
		if name == s.unfreezable {
			err = errors.New("it does not stand still")
		} else {
			s.freezes = append(s.freezes, "freeze")
		}
	})
	return func() error { s.with(func() { s.freezes = append(s.freezes, "thaw") }); return nil }, true, err
}

// froze returns what was done to pods since the last call.
func (s *site) froze() (text string) {
	s.with(func() { text, s.freezes = strings.Join(s.freezes, " "), nil })
	return text
}

func TestCapture(t *testing.T) {
	s := newSite(t, "a", "b")
	s.begin("a", "b", "monday")
	s.create("other", map[string]string{volume.HomeAnnotation: "b"})
	s.open("b", "other")
	s.end()
	leader, both := s.peer("a"), map[string][]string{"a": {"data"}, "b": {"other"}}

	ids, err := leader.Capture(t.Context(), both)
	if got := s.froze(); err != nil || len(ids) != 2 || got != "freeze freeze thaw thaw" {
		t.Errorf("%v are taken with %q: %v", ids, got, err)
	}
	if _, err := leader.Capture(t.Context(), map[string][]string{"b": {"other"}}); err != nil || s.froze() != "" {
		t.Errorf("pods are frozen for one peer, or: %v", err)
	}
	if err := leader.Capturable(t.Context(), "b", []string{"data"}); err == nil || !strings.Contains(err.Error(), "it is on a") {
		t.Errorf("a copy answers %v", err)
	}

	s.with(func() { s.unfreezable = "other" })
	if _, err := leader.Capture(t.Context(), both); err == nil || s.froze() != "freeze thaw" {
		t.Errorf("a pod stays frozen although another cannot be: %v", err)
	}

	// The leader dies after the freeze, and another one comes too late.
	step := captureStep{Step: stepFreeze, Freeze: "1", Volumes: both["a"]}
	_, err = s.peer("b").stepAt(t.Context(), "a", step)
	s.must(err)
	s.eventually("the pod is thawed", func() (thawed bool) {
		s.with(func() { thawed = slices.Contains(s.freezes, "thaw") })
		return thawed
	})
	step.Step = stepSnapshot
	if _, err := leader.stepAt(t.Context(), "a", step); !errors.Is(err, errThawed) || s.froze() != "freeze thaw" {
		t.Errorf("snapshots count that were taken after the thaw: %v", err)
	}

	step.Step = stepFreeze
	_, err = leader.stepAt(t.Context(), "a", step)
	s.must(err)
	if leader.stop(); s.froze() != "freeze thaw" {
		t.Error("a pod stays frozen when the daemon ends")
	}
}

// A captured snapshot outlasts later ones. The volume goes back to it, keeps what it had, and is not copied anew.
func TestRestoreOfACapture(t *testing.T) {
	s := newSite(t, "a", "b")
	s.begin("a", "b", "monday")
	s.must(os.WriteFile(filepath.Join(s.open("a", "data"), "large"), []byte(strings.Repeat("x", 2<<20)), 0o600))
	s.end()
	s.copied("b")
	s.write("a", "file", "tuesday")
	ids, err := s.peer("b").Capture(t.Context(), map[string][]string{"a": {"data"}})
	s.must(err)
	s.write("a", "file", "ruined")
	s.end()
	s.copied("b")

	name := volume.ContentPrefix + "1"
	s.taken(name, snapshotv1.VolumeSnapshotContentSource{VolumeHandle: new("data/" + ids["data"])})
	s.eventually("b has it", func() bool { return s.inventory("b").Data[name].Head.Snapshot == ids["data"] })
	line := &wire{breaks: 1 << 30}
	s.change(func() { s.wire = line })
	s.tell(func(pv *v1.PersistentVolume) {
		from := lifecycle.Source{Peer: "a", Name: name, Snapshot: ids["data"], With: "data"}
		pv.Annotations[volume.RestoreAnnotation] = volume.RestoreWord(from)
	})
	kept, d := s.keptOn("a", lifecycle.Replaced)
	s.finds("a", "data", "tuesday")
	s.end()
	s.copied("b")
	line.mu.Lock()
	if line.sent > 1<<20 {
		t.Errorf("%d bytes were sent to a peer that has the snapshot", line.sent)
	}
	line.mu.Unlock()
	s.finds("b", "data", "tuesday")

	if id, err := s.peer("b").KeptAs(t.Context(), "a", "data", s.record().History[1].Replaced.Snapshot); id != d.Kept.ID {
		t.Errorf("it is kept as %s, not %q: %v", d.Kept.ID, id, err)
	}
	s.create("before", map[string]string{volume.HomeAnnotation: "a", volume.SourceAnnotation: kept + "/" + d.Head.Snapshot})
	s.finds("a", "before", "ruined")
}
