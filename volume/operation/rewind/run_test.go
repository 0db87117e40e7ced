package rewind

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	v1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"

	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
)

// world has the pod db with the claims a and b, and the pod web with c. It plays the peers and the pods' controllers
// before each request.
type world struct {
	*testing.T
	*fake.Clientset
	requests int
	before   func() error // is called at each request, which fails with its error
	restores map[string]int
	discards int
	lost     bool // no peer has the data
}

var (
	groups  = map[string][]string{"db": {"a", "b"}, "web": {"c"}}
	pods    = v1.SchemeGroupVersion.WithResource("pods")
	volumes = v1.SchemeGroupVersion.WithResource("persistentvolumes")
)

func newWorld(t *testing.T) (*world, Restorer, Plan) {
	w := &world{T: t, Clientset: fake.NewSimpleClientset(), restores: map[string]int{}, before: func() error { return nil }}
	var kept []inventory.Kept
	for name, group := range groups {
		pod := &v1.Pod{Spec: v1.PodSpec{NodeName: "h1"}, ObjectMeta: metav1.ObjectMeta{
			Namespace: "shop", Name: name, UID: types.UID(name), OwnerReferences: []metav1.OwnerReference{{Controller: new(true)}},
		}}
		pod.Status.ContainerStatuses = make([]v1.ContainerStatus, 1)
		for _, name := range group {
			found := volume.Found{Name: name, Peer: "h1", Size: 1}
			claim, err := found.Claim("shop", name)
			pv := found.Volume(claim, nil)
			record := volume.RecordOf(pv, nil)
			record.Group = group
			w.must(errors.Join(err, volume.WriteRecord(pv, record), w.Tracker().Add(claim), w.Tracker().Add(pv)))
			pod.Spec.Volumes = append(pod.Spec.Volumes, v1.Volume{VolumeSource: v1.VolumeSource{
				PersistentVolumeClaim: &v1.PersistentVolumeClaimVolumeSource{ClaimName: name},
			}})
			kept = append(kept, inventory.Kept{ID: "id", Claim: "shop/" + name, Name: "kept-" + name, Snapshot: "old", Peers: []string{"h2"}})
		}
		w.must(w.Tracker().Add(pod))
	}
	r := Restorer{Volumes{w, func(string) bool { return true }, w}, w}
	plan, err := r.PlanKept(t.Context(), kept, "", "")
	w.must(err)
	w.PrependReactor("*", "*", w.react)
	return w, r, plan
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) pod(name string) *v1.Pod {
	pod, err := w.Tracker().Get(pods, "shop", name)
	w.must(err)
	return pod.(*v1.Pod)
}

func (w *world) volume(name string) (*v1.PersistentVolume, lifecycle.Record) {
	pv, err := w.Tracker().Get(volumes, "", name)
	w.must(err)
	return pv.(*v1.PersistentVolume), volume.RecordOf(pv.(*v1.PersistentVolume), nil)
}

func (w *world) react(a clienttesting.Action) (bool, runtime.Object, error) {
	w.requests++
	if err := w.before(); err != nil {
		return true, nil, err
	}
	for name, group := range groups {
		w.play(w.pod(name), group)
	}
	if a.GetSubresource() != "eviction" {
		return false, nil, nil
	}
	pod := w.pod(a.(clienttesting.CreateAction).GetObject().(*policyv1.Eviction).Name)
	pod.DeletionTimestamp = new(metav1.NewTime(time.Now().Add(time.Duration(len(pod.Name)-1) * time.Second)))
	return true, nil, w.Tracker().Update(pods, pod, "shop")
}

// play replaces a pod that has ended, restores its group by the order of the first volume, and starts the pod if it may.
func (w *world) play(pod *v1.Pod, group []string) {
	if pod.DeletionTimestamp != nil && time.Now().After(pod.DeletionTimestamp.Time) {
		pod.DeletionTimestamp, pod.UID, pod.Status = nil, pod.UID+"+", v1.PodStatus{}
	}
	_, first := w.volume(group[0])
	open := true
	for _, name := range group {
		pv, r := w.volume(name)
		if open = open && r.Restore.Name == ""; first.Restore.Peer == "" || started(pod) {
			continue
		}
		if r.Restore.Peer != first.Restore.Peer || w.pod("db").UID == "db" || w.pod("web").UID == "web" {
			w.Fatalf("%s goes back without its group, or while an old pod runs", group[0])
		}
		w.restores[name]++
		w.must(volume.WriteRecord(pv, r.Promoted(lifecycle.Promotion{Epoch: lifecycle.Epoch{
			Number: r.Epoch().Number + 1, Primary: r.Restore.Peer, Source: r.Restore.Name, From: lifecycle.Position{Snapshot: "old"},
		}})))
		w.must(w.Tracker().Update(volumes, pv, ""))
	}
	if open && pod.DeletionTimestamp != nil {
		w.Fatalf("the successor of %s could start beside it", pod.Name)
	} else if open {
		pod.Status.ContainerStatuses = make([]v1.ContainerStatus, 1)
	}
	w.must(w.Tracker().Update(pods, pod, "shop"))
}

func (w *world) Heads(_ context.Context, peer string, names []string) (lifecycle.Report, error) {
	report := lifecycle.Report{Heads: map[string]lifecycle.Position{}}
	for _, name := range names {
		if peer == "h2" && !w.lost {
			report.Heads[name] = lifecycle.Position{Snapshot: "old"}
		}
	}
	return report, nil
}

func (w *world) KeptAs(context.Context, string, string, string) (string, error) { return "new", nil }

func (w *world) Promotion(context.Context, string) (none inventory.Promotion, _ error) {
	return none, nil
}

func (w *world) Discard(context.Context, string) error { w.discards++; return nil }

// whole wants all volumes to have gone back once, or none with an error that says so; and no order to be left.
func (w *world) whole(err error) {
	w.Helper()
	want := "map[a:1 b:1 c:1] 1"
	if strings.Contains(fmt.Sprint(err), "No claim's data was replaced") {
		want = "map[] 0"
	} else if err != nil {
		w.Error(err)
	}
	if got := fmt.Sprint(w.restores, w.discards); got != want {
		w.Errorf("restores and discards are %s after %v", got, err)
	}
	for _, name := range []string{"a", "b", "c"} {
		if _, r := w.volume(name); r.Restore.Name != "" {
			w.Errorf("%s keeps its order after %v", name, err)
		}
	}
}

func TestKilledOrCancelledAtEachRequest(t *testing.T) {
	for _, fault := range []string{"kill", "cancel", "kill and cancel"} {
		for n, reached := 1, true; reached && !t.Failed(); n++ {
			synctest.Test(t, func(t *testing.T) {
				w, r, plan := newWorld(t)
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				w.before = func() error {
					if reached = w.requests >= n; reached && fault != "kill" {
						cancel()
					}
					if reached && fault != "cancel" {
						return errors.New("killed")
					}
					return nil
				}
				err := r.Run(ctx, plan)
				if reached && fault != "cancel" {
					w.before = func() error { return nil }
					err = r.Run(ctx, plan)
				}
				if w.whole(err); t.Failed() || fault == "kill" && err != nil {
					t.Errorf("%s at request %d: %v", fault, n, err)
				}
			})
		}
	}
}

func TestPodsStartAgainIfTheDataIsLostWhileTheyEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, r, plan := newWorld(t)
		w.before = func() error { w.lost = w.lost || w.pod("db").DeletionTimestamp != nil; return nil }
		err := r.Run(t.Context(), plan)
		if w.whole(err); !strings.Contains(fmt.Sprint(err), "bring back h2") {
			t.Error(err)
		}
	})
}

func TestGroupGoesBackOnOnePeer(t *testing.T) {
	of := func(name, group string, holders ...string) *State {
		return &State{Record: lifecycle.Record{Name: name}, group: []lifecycle.Record{{Name: group}}, holders: holders}
	}
	pending := []*State{
		of("a", "a", "h1", "h2"), of("b", "a", "h2"), of("c", "c", "h1", "h2"), of("d", "d", "h1"), of("e", "d", "h3"),
	}
	var got []string
	for _, s := range pending {
		got = append(got, sources(pending)[s].Peer+" "+sources(pending)[s].With)
	}
	if want := []string{"h2 a,b", "h2 a,b", "h1 c", "h1 d", "h3 e"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestPodsMayStillRunOnAPeerThatIsCutOffAfterThePlan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, r, plan := newWorld(t)
		r.Alive = func(peer string) bool { return peer != "h1" }
		err := r.Run(t.Context(), plan)
		if w.whole(err); !strings.Contains(fmt.Sprint(err), "is unreachable: bring it back") {
			t.Error(err)
		}
	})
}

// Run begins at the first step each time, as with a record of an earlier version.
func (r Restorer) Run(ctx context.Context, p Plan) error {
	return executor.Execute(ctx, executor.Unstored(io.Discard), r.Steps(p))
}
