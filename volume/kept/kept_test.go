package kept

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	v1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// site has the claim shop/db with a replicated volume of 1 GiB, and a pod that uses it.
type site struct {
	*fake.Clientset
	events []string
	deaf   bool // its peers do not carry out a restore
}

func newSite(t *testing.T, podOwner string) *site {
	claim, err := volume.Found{Name: "pv-db", Size: 1 << 30}.Claim("shop", "db")
	if err != nil {
		t.Fatal(err)
	}
	pod := &v1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "db-0"}, Spec: v1.PodSpec{NodeName: "h1"}}
	pod.Spec.Volumes = []v1.Volume{{VolumeSource: v1.VolumeSource{
		PersistentVolumeClaim: &v1.PersistentVolumeClaimVolumeSource{ClaimName: "db"}}}}
	if podOwner != "" {
		pod.OwnerReferences = []metav1.OwnerReference{{Kind: podOwner, Controller: new(true)}}
	}
	pv := volume.Found{Name: "pv-db", Peer: "h1"}.Volume(claim, nil)
	s := &site{Clientset: fake.NewSimpleClientset(claim, pod, pv)}
	volumes := v1.SchemeGroupVersion.WithResource("persistentvolumes")
	h1 := &v1.Node{ObjectMeta: metav1.ObjectMeta{Name: "h1"}}
	h1.Status.Conditions = []v1.NodeCondition{{Type: v1.NodeReady, Status: v1.ConditionTrue}}
	if err := s.Tracker().Add(h1); err != nil {
		t.Fatal(err)
	}
	s.PrependReactor("create", "pods", func(a clienttesting.Action) (bool, runtime.Object, error) {
		asked, err := s.Tracker().Get(volumes, "", "pv-db")
		if err != nil || asked.(*v1.PersistentVolume).Annotations[volume.RestoreAnnotation] == "" {
			t.Errorf("a pod is evicted before the restore is asked for (%v)", err)
		}
		s.events = append(s.events, "evict "+a.(clienttesting.CreateAction).GetObject().(*policyv1.Eviction).Name)
		if s.deaf {
			return true, nil, nil
		}
		return true, nil, s.note(volume.RestoreAnnotation, "", volume.StateAnnotation, restoredFrom("kept"))
	})
	s.PrependReactor("create", "persistentvolumes", func(a clienttesting.Action) (bool, runtime.Object, error) {
		pv := a.(clienttesting.CreateAction).GetObject().(*v1.PersistentVolume)
		ref := pv.Spec.ClaimRef
		s.events = append(s.events, fmt.Sprintf("create %.4s for %s/%s on %s", pv.Name, ref.Namespace, ref.Name, volume.Home(pv)))
		bound := &v1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: ref.Namespace, Name: ref.Name}}
		bound.Status.Phase = v1.ClaimBound
		pv.Annotations[volume.MadeAnnotation] = "true"
		return true, pv, errors.Join(s.Tracker().Add(pv),
			s.Tracker().Update(v1.SchemeGroupVersion.WithResource("persistentvolumeclaims"), bound, ref.Namespace))
	})
	return s
}

// note changes annotations of the volume, given as keys and values, as another client or a peer would.
func (s *site) note(pairs ...string) error {
	volumes := v1.SchemeGroupVersion.WithResource("persistentvolumes")
	object, err := s.Tracker().Get(volumes, "", "pv-db")
	if err != nil {
		return err
	}
	pv := object.(*v1.PersistentVolume)
	for pair := range slices.Chunk(pairs, 2) {
		pv.Annotations[pair[0]] = pair[1]
	}
	return s.Tracker().Update(volumes, pv, "")
}

func restoredFrom(name string) string {
	return `{"history":[{"number":2,"primary":"h1","source":"` + name + `"}]}`
}

func (s *site) Promotion(context.Context, string) (inventory.Promotion, error) {
	return inventory.Promotion{Peer: "h1", Unfenced: true}, nil
}

func (s *site) Discard(_ context.Context, id string) error {
	s.events = append(s.events, "discard "+id)
	return nil
}

func data(claim, reason string, bytes int64) inventory.Kept {
	return inventory.Kept{ID: "id", Claim: claim, Reason: reason, Peers: []string{"h2"}, Bytes: bytes, Name: "kept",
		Snapshot: "snapshot", Kind: volume.KindReplicated}
}

func TestRestore(t *testing.T) {
	db, gone := data("shop/db", lifecycle.Diverged, 1), data("shop/gone", lifecycle.Deleted, 1)
	type items = []inventory.Kept
	for _, tt := range []struct {
		items                         items
		only, as, owner, says, events string
	}{
		{items{gone}, "", "", "", "Claim shop/gone has the data now, on h2", "create kept for shop/gone on h2"},
		{items{db}, "", "look/db", "", "Claim look/db has the data", "create pvc- for look/db on h2"},
		{items{db}, "", "", "StatefulSet", "if h1 is only cut off", "evict db-0, discard id"},
		// The ID has data that is still needed, so it is not discarded.
		{items{db, gone}, "db", "", "StatefulSet", "has the restored data", "evict db-0"},
		{items{db, gone}, "", "", "StatefulSet", "has the restored data", "evict db-0, create kept for shop/gone on h2"},
		{items{db, gone}, "", "new", "", "error: the data belongs to shop/db and shop/gone", ""},
		{items{db}, "", "", "", "error: pod db-0 uses the volume, and has no controller to recreate it", ""},
		{items{gone}, "", "db", "", "error: there is a claim shop/db already", ""},
		{items{gone}, "", "Not_A_Name", "", "is not a valid claim name", ""},
		{items{data("shop/db", lifecycle.Diverged, 2<<30)}, "", "", "StatefulSet", "error: the data takes 2GiB", ""},
		{items{data("", lifecycle.Deleted, 1)}, "", "", "", "error: the data belongs to no known claim", ""},
	} {
		var out strings.Builder
		s := newSite(t, tt.owner)
		r := &Restore{API: s, Peers: s, Out: &out}
		err := r.Plan(t.Context(), tt.items, tt.only, tt.as)
		writes := func(a clienttesting.Action) bool { return a.GetVerb() != "get" && a.GetVerb() != "list" }
		if slices.ContainsFunc(s.Actions(), writes) {
			t.Errorf("%s: the plan has changed something: %v", tt.says, s.Actions())
		}
		if err == nil {
			err = r.Run(t.Context())
		}
		fmt.Fprintln(&out, "error:", err)
		events := strings.Join(s.events, ", ")
		if !strings.Contains(out.String(), tt.says) || events != tt.events || r.Replaces() != strings.Contains(events, "evict") {
			t.Errorf("want %q and %q; got %q after\n%s", tt.says, tt.events, events, &out)
		}
	}
}

func TestRestoreIntoAClaimThatWaits(t *testing.T) {
	s := newSite(t, "")
	waiting := &v1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "gone"}}
	waiting.Spec.StorageClassName = new(volume.KindReplicated)
	r := &Restore{API: s, Peers: s, Out: &strings.Builder{}}
	items := []inventory.Kept{data("shop/gone", lifecycle.Deleted, 1)}
	if err := errors.Join(s.Tracker().Add(waiting), r.Plan(t.Context(), items, "", ""), r.Run(t.Context())); err != nil {
		t.Fatal(err)
	}
	if got := strings.Join(s.events, ", "); got != "create kept for shop/gone on h2" {
		t.Errorf("got %q", got)
	}
}

func TestRestoreThatDoesNotHappenIsWithdrawn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, "StatefulSet")
		s.deaf = true
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		r := &Restore{API: s, Peers: s, Out: &strings.Builder{}}
		err := errors.Join(r.Plan(ctx, []inventory.Kept{data("shop/db", lifecycle.Diverged, 1)}, "", ""), r.Run(ctx))
		pv, unread := s.CoreV1().PersistentVolumes().Get(t.Context(), "pv-db", metav1.GetOptions{})
		if !strings.Contains(fmt.Sprint(err), "timed out. No claim's data was replaced") || unread != nil ||
			pv.Annotations[volume.RestoreAnnotation] != "" || slices.Contains(s.events, "discard id") {
			t.Errorf("%v, %v; after %v the volume has %v", err, unread, s.events, pv.Annotations)
		}
	})
}

func TestRestoreThatIsInterruptedLateSaysThatItHasHappened(t *testing.T) {
	s, items := newSite(t, "StatefulSet"), []inventory.Kept{data("shop/db", lifecycle.Diverged, 1)}
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	s.PrependReactor("create", "pods", func(clienttesting.Action) (bool, runtime.Object, error) {
		pv := volume.Found{Name: "pv-db", Peer: "h2"}.Volume(&v1.PersistentVolumeClaim{Spec: v1.PersistentVolumeClaimSpec{
			VolumeName: "pv-db", StorageClassName: new(""),
			Resources: v1.VolumeResourceRequirements{Requests: v1.ResourceList{"storage": resource.MustParse("1Gi")}},
		}}, nil)
		pv.Annotations[volume.StateAnnotation] = `{"history":[{"number":2,"primary":"h2","source":"kept"}]}`
		interrupt()
		return true, nil, errors.Join(ctx.Err(), s.Tracker().Update(v1.SchemeGroupVersion.WithResource("persistentvolumes"), pv, ""))
	})
	var out strings.Builder
	r := &Restore{API: s, Peers: s, Out: &out}
	if err := errors.Join(r.Plan(ctx, items, "", ""), r.Run(ctx)); !strings.Contains(fmt.Sprint(err), "Only these claims were restored") {
		t.Error(err)
	}
	const warning = "restored to this data before"
	first, again := out.String(), &Restore{API: s, Peers: s, Out: &out}
	if err := again.Plan(t.Context(), items, "", ""); strings.Contains(first, warning) || !strings.Contains(out.String(), warning) {
		t.Errorf("%v after\n%s", err, &out)
	}
}

func TestRestoreMeetsAnotherOperation(t *testing.T) {
	const order, other = volume.RestoreAnnotation, "h3/other/1/pv-db"
	done := []string{order, "", volume.StateAnnotation, restoredFrom("other")}
	for _, tt := range []struct {
		before       string   // the other one writes just before this restore's first request with that verb
		writes       []string // and its first annotation has to stay
		says, events string
	}{
		{"update", []string{order, other}, "shop/db is being restored from data on h3", ""},
		{"update", []string{volume.TargetAnnotation, "h3"}, "shop/db is being moved to h3", ""},
		{"update", done, "another restore has replaced the data", ""},
		{"create", []string{order, other}, "another restore has superseded it", "evict db-0"},
		{"create", done, "superseded it. No claim's data was replaced", "evict db-0"},
		{"create", []string{order, ""}, "it was cancelled", "evict db-0"},
	} {
		t.Run(tt.says, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, written := newSite(t, "StatefulSet"), false
				s.PrependReactor(tt.before, "*", func(a clienttesting.Action) (bool, runtime.Object, error) {
					if written {
						return false, nil, nil
					}
					written = true
					err := s.note(tt.writes...)
					if a.GetVerb() == "update" && err == nil {
						return true, nil, apierrors.NewConflict(a.GetResource().GroupResource(), "pv-db", nil)
					}
					s.events = append(s.events, "evict db-0")
					return true, nil, err
				})
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				r := &Restore{API: s, Peers: s, Out: &strings.Builder{}}
				err := errors.Join(r.Plan(ctx, []inventory.Kept{data("shop/db", lifecycle.Diverged, 1)}, "", ""), r.Run(ctx))
				pv, unread := s.CoreV1().PersistentVolumes().Get(t.Context(), "pv-db", metav1.GetOptions{})
				if !strings.Contains(fmt.Sprint(err), tt.says) || unread != nil || strings.Join(s.events, ", ") != tt.events ||
					pv.Annotations[tt.writes[0]] != tt.writes[1] {
					t.Errorf("%v, %v; after %v the volume has %v", err, unread, s.events, pv.Annotations)
				}
			})
		})
	}
}

func TestFind(t *testing.T) {
	all := []inventory.Kept{{ID: "1", Claim: "shop/a"}, {ID: "1", Claim: "shop/b"}, {ID: "2", Claim: "shop/a"}}
	for id, want := range map[string]string{"1": "2 1 <nil>", "a": "by the ID, 1 or 2", "shop/b": "by the ID, 1", "3": "no kept data"} {
		items, others, err := Find(all, id)
		if got := fmt.Sprint(len(items), len(others), err); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", id, got, want)
		}
	}
}
