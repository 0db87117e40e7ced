package recent

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	snapshotv1 "github.com/kubernetes-csi/external-snapshotter/client/v8/apis/volumesnapshot/v1"
	fakesnapshots "github.com/kubernetes-csi/external-snapshotter/client/v8/clientset/versioned/fake"
	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/informers"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/client-go/tools/record"

	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// site is the primary of one live folder.
type site struct {
	*testing.T
	keeper keeper
	api    *fakesnapshots.Clientset
	claim  *v1.PersistentVolumeClaim
	now    time.Time
	head   string
	room   int64
	size   int64    // of each point
	given  []string // the data that was given up
	copied bool     // another peer has the points
}

func (s *site) SnapshotRecords() []lifecycle.Record { return nil }
func (s *site) Of(string) string                    { return volume.DefaultPool }
func (s *site) Room(string) (int64, error)          { return s.room, nil }
func (s *site) Size(string) (int64, error)          { return s.size, nil }

func (s *site) Head(name string) string {
	if slices.Contains(s.given, name) {
		return ""
	}
	return s.head
}

func (s *site) GiveUp(_ context.Context, name string) error {
	if !s.Declines(name) {
		s.given = append(s.given, name)
	}
	return nil
}

func (s *site) Declines(name string) bool                  { return slices.Contains(s.given, name) }
func (s *site) HeldElsewhere(context.Context, string) bool { return s.copied }

func (s *site) Capture(_ context.Context, volumes map[string][]string) (map[string]string, error) {
	return map[string]string{volumes["a"][0]: s.head}, nil
}

func newSite(t *testing.T) *site {
	//lint:ignore SA1019 this module has no NewClientset
	s := &site{T: t, api: fakesnapshots.NewSimpleClientset(), now: time.Date(2026, 1, 1, 9, 0, 0, 0, time.UTC), head: "photos", room: 100 << 30, size: 10 << 30}
	s.api.PrependReactor("create", "*", func(a clienttesting.Action) (bool, runtime.Object, error) {
		v := a.(clienttesting.CreateAction).GetObject().(*snapshotv1.VolumeSnapshot)
		v.UID, v.CreationTimestamp.Time, v.Status = types.UID(v.Name), s.now, &snapshotv1.VolumeSnapshotStatus{ReadyToUse: new(true)}
		return false, nil, nil
	})
	s.claim = &v1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "app", Name: "data", UID: "1", CreationTimestamp: metav1.NewTime(s.now)}}
	s.claim.Spec.VolumeName, s.claim.Status.Phase = "pvc-1", v1.ClaimBound
	folder.Status{Peer: "a", State: folder.Attached}.Set(s.claim)
	pv, err := volume.Provision(s.claim, volume.Classes()[0], "a", nil)
	caches := informers.NewSharedInformerFactory(nil, 0)
	core := caches.Core().V1()
	s.must(errors.Join(err, core.PersistentVolumes().Informer().GetStore().Add(pv), core.PersistentVolumeClaims().Informer().GetStore().Add(s.claim)))
	s.keeper.Config = Config{Self: "a", Informers: caches, Snapshots: s.api, Copier: s, Pools: s, Events: &record.FakeRecorder{}}
	return s
}

func (s *site) must(err error) {
	if s.Helper(); err != nil {
		s.Fatal(err)
	}
}

// after lets time pass, and returns what the points have then.
func (s *site) after(d time.Duration, busy bool) (heads []string) {
	for range d / time.Minute {
		if s.now = s.now.Add(time.Minute); busy {
			s.head = s.now.String()
		}
		s.must(s.keeper.reconcile(s.Context(), s.now))
	}
	for _, p := range s.keeper.claims["1"].points {
		heads = append(heads, p.snapshot)
	}
	return heads
}

func TestAMistakeCanBeUndoneForTwoDays(t *testing.T) {
	s := newSite(t)
	s.after(time.Hour, false)
	s.api.ClearActions()
	if has := s.after(7*24*time.Hour, false); len(has) != 1 || len(s.api.Actions()) > 0 {
		t.Fatalf("an idle folder has %v, and costs %v", has, s.api.Actions())
	}
	if has := s.after(48*time.Hour, true); has[0] != "photos" || len(has) < 5 || len(has) > 8 {
		t.Fatalf("after two days: %v", has)
	}
	if has := s.after(24*time.Hour, true); has[0] == "photos" {
		t.Fatalf("after three days: %v", has)
	}
	folder.Status{Peer: "a", State: folder.Released}.Set(s.claim)
	if has := s.after(49*time.Hour, true); len(has) > 0 {
		t.Errorf("long after down: %v", has)
	}
}

func TestANewFolderHasAPointAtOnce(t *testing.T) {
	s := newSite(t)
	s.must(s.keeper.reconcile(s.Context(), s.now))
	if has := s.after(30*time.Minute, true); len(has) != 4 || has[0] != "photos" {
		t.Errorf("got %v", has)
	}
}

func TestPointsGiveWay(t *testing.T) {
	for name, change := range map[string]func(*site){
		"half of the room is gone": func(s *site) { s.room = 49 << 30 },
		"turned off":               func(s *site) { s.claim.Annotations[scheduleAnnotation] = "" },
	} {
		s := newSite(t)
		before := s.after(30*time.Minute, true)
		change(s)
		if has := s.after(2*time.Minute, true); len(before) != 3 || len(has) > 0 {
			t.Errorf("%s: %v are left of %v", name, has, before)
		}
	}
	s := newSite(t)
	s.room = floor - 1
	if s.after(time.Hour, true); len(s.api.Actions()) > 1 {
		t.Errorf("without room: %v", s.api.Actions())
	}
}

func TestSmallPointsOutlastAnotherProjectsGrowth(t *testing.T) {
	s := newSite(t)
	before := s.after(30*time.Minute, true)
	s.size, s.room = 1<<20, 200<<20
	if has := s.after(2*time.Minute, true); !slices.Equal(has, before) {
		t.Errorf("%v are left of %v", has, before)
	}
	if s.room = 20 << 20; len(s.after(2*time.Minute, true)) > 0 {
		t.Error("they stay in a full pool")
	}
}

func TestPointsGiveWayWithoutAQuorum(t *testing.T) {
	s, quorum := newSite(t), false
	s.api.PrependReactor("delete", "*", func(clienttesting.Action) (bool, runtime.Object, error) {
		return !quorum, nil, apierrors.NewServiceUnavailable("no quorum")
	})
	points := len(s.after(30*time.Minute, true))
	for _, step := range []struct {
		room  int64
		given int
	}{{floor - 1, points}, {100 << 30, points}} {
		s.room = step.room
		if err := s.keeper.reconcile(t.Context(), s.now); err == nil || len(s.given) != step.given {
			t.Fatalf("with %d bytes it gives up %v: %v", s.room, s.given, err)
		}
	}
	quorum = true
	if has := s.after(2*time.Minute, false); len(has) > 0 {
		t.Errorf("points without data are left: %v", has)
	}
}

func TestAPointLivesOnWhileAnotherPeerHasIt(t *testing.T) {
	s := newSite(t)
	before := s.after(30*time.Minute, true)
	s.room, s.copied = floor-1, true
	if has := s.after(2*time.Minute, false); !slices.Equal(has, before) || len(s.given) != len(before) {
		t.Fatalf("%v are left of %v, and this peer has given up %v", has, before, s.given)
	}
	if s.copied = false; len(s.after(2*time.Minute, false)) > 0 {
		t.Error("points are listed that no peer has")
	}
}

func TestAPointThatIsBeingRestoredStays(t *testing.T) {
	s := newSite(t)
	s.after(2*time.Minute, false)
	api := s.api.SnapshotV1().VolumeSnapshots("app")
	v, err := api.Get(t.Context(), s.keeper.claims["1"].points[0].name, metav1.GetOptions{})
	s.must(err)
	v.Finalizers = []string{volume.RestoringFinalizer}
	_, err = api.Update(t.Context(), v, metav1.UpdateOptions{})
	s.must(err)
	if s.room = floor - 1; len(s.after(2*time.Minute, false)) != 1 || len(s.given) > 0 {
		t.Errorf("it gives up %v", s.given)
	}
}
