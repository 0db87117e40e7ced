package layers

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes/fake"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/api/replica/keptlayers"
	"github.com/rundigitalplatform/rookery/node/spec"
	"github.com/rundigitalplatform/rookery/runtime"
)

// engine has one layer, in the container at, and one holder at most.
type engine struct {
	runtime.Runtime
	at      string
	holders []runtime.Container
}

func (e *engine) MoveLayer(_ context.Context, from, to string) (bool, error) {
	if e.at == from {
		e.at = to
	}
	return e.at == to, nil
}

func (e *engine) HoldLayer(ctx context.Context, from runtime.Container, labels map[string]string) (bool, error) {
	e.holders = []runtime.Container{{ID: "holder", Labels: labels}}
	return e.MoveLayer(ctx, from.ID, "holder")
}

func (e *engine) Holders(context.Context) ([]runtime.Container, error) {
	return slices.Clone(e.holders), nil
}

func (e *engine) RemoveContainer(context.Context, string) error {
	e.holders = nil
	return nil
}

var docker = podoptions.Options{Containers: map[string]*podoptions.Container{"app": {Process: podoptions.Process{Docker: true}}}}

func newPod(uid types.UID) *v1.Pod {
	return &v1.Pod{Spec: v1.PodSpec{Containers: []v1.Container{{Name: "app"}}}, ObjectMeta: metav1.ObjectMeta{
		Namespace: "shop", UID: uid,
		Annotations:     map[string]string{podoptions.Annotation: `{"containers": {"app": {"docker": true}}}`},
		OwnerReferences: []metav1.OwnerReference{{Kind: "DaemonSet", Name: "app", Controller: new(true)}},
	}}
}

// namespaces has one of every name, with that UID.
type namespaces struct {
	corelisters.NamespaceLister
	uid types.UID
}

func (n namespaces) Get(string) (*v1.Namespace, error) {
	return &v1.Namespace{ObjectMeta: metav1.ObjectMeta{UID: n.uid}}, nil
}

func TestWhoGetsAHeldLayer(t *testing.T) {
	running := []v1.ContainerStatus{{Name: "app", State: v1.ContainerState{Running: &v1.ContainerStateRunning{}}}}
	for name, row := range map[string]struct {
		listed      string
		next        func(*v1.Pod)
		stays, gets bool
	}{
		"stop and start":    {"old=h1", func(*v1.Pod) {}, true, true},
		"reboot":            {"", func(p *v1.Pod) { p.UID = "old" }, true, true},
		"recreated":         {"", func(*v1.Pod) {}, false, false},
		"stopped elsewhere": {"later=h2", func(*v1.Pod) {}, false, false},
		"runs elsewhere":    {"old=h1", func(p *v1.Pod) { p.Status.ContainerStatuses = running }, false, false},
		"fails back":        {"old=h1", func(p *v1.Pod) { podoptions.Resume(p, nil) }, true, false},
		"waited for its peer": {"", func(p *v1.Pod) {
			podoptions.Resume(p, nil)
			p.Annotations[keptlayers.Annotation] = "old=h1"
		}, true, true},
		"another namespace": {"old=h1", func(p *v1.Pod) { p.Namespace = "other" }, true, false},
	} {
		set := func(namespace string) *appsv1.DaemonSet {
			return &appsv1.DaemonSet{ObjectMeta: metav1.ObjectMeta{
				Namespace: namespace, Name: "app", Annotations: map[string]string{keptlayers.Annotation: row.listed},
			}}
		}
		e, next := &engine{at: "first"}, newPod("new")
		pods := cache.NewIndexer(cache.MetaNamespaceKeyFunc, cache.Indexers{cache.NamespaceIndex: cache.MetaNamespaceIndexFunc})
		k := Keeper{Peer: "h1", Engine: e, Pods: corelisters.NewPodLister(pods), Namespaces: namespaces{uid: "a"},
			Workloads: fake.NewClientset(set("shop"), set("other")).AppsV1()}
		row.next(next)
		first := runtime.Container{ID: "first", Labels: map[string]string{spec.LabelContainer: "app"}}
		err := errors.Join(pods.Add(next),
			k.Hold(t.Context(), newPod("old"), docker, []runtime.Container{first}, false),
			k.Sweep(t.Context(), func(pod types.UID, _ string) (bool, bool) { return pod == next.UID, true }),
			k.Inherit(t.Context(), next, "app", "second", nil))
		if err != nil || (e.holders != nil) != row.stays || (e.at == "second") != row.gets {
			t.Errorf("%s: %d holders, and the layer is in %s: %v", name, len(e.holders), e.at, err)
		}
	}
}

func TestAHolderIsFoundOnlyByItsOwnNames(t *testing.T) {
	k, end := Keeper{Engine: &engine{at: "first"}, Namespaces: namespaces{uid: "a"}}, keptlayers.End{ID: "first", ExitCode: 143, Finished: time.Unix(1e9, 0).UTC()}
	first := runtime.Container{ID: "first", Labels: map[string]string{spec.LabelContainer: "app"},
		State: runtime.Exited, ExitCode: end.ExitCode, Finished: end.Finished}
	if err := k.Hold(t.Context(), newPod("old"), docker, []runtime.Container{first}, false); err != nil {
		t.Fatal(err)
	}
	for _, names := range [][3]string{{"other", "old", "app"}, {"shop", "new", "app"}, {"shop", "old", "db"}} {
		if _, found, err := k.Holder(t.Context(), names[0], types.UID(names[1]), names[2]); found || err != nil {
			t.Errorf("%v: found %v: %v", names, found, err)
		}
	}
	if holder, found, err := k.Holder(t.Context(), "shop", "old", "app"); !found || EndOf(holder) != end {
		t.Errorf("found %v, with the end %+v: %v", found, EndOf(holder), err)
	}
}

func TestANewNamespaceOfTheSameNameGetsNothing(t *testing.T) {
	// Holders of earlier versions have no UID.
	for madeIn, want := range map[types.UID]bool{"deleted": false, "present": true, "": true} {
		e, next := &engine{at: "first"}, newPod("new")
		pods := cache.NewIndexer(cache.MetaNamespaceKeyFunc, cache.Indexers{cache.NamespaceIndex: cache.MetaNamespaceIndexFunc})
		k := Keeper{Peer: "h1", Engine: e, Pods: corelisters.NewPodLister(pods), Namespaces: namespaces{uid: madeIn},
			Workloads: fake.NewClientset(&appsv1.DaemonSet{ObjectMeta: metav1.ObjectMeta{
				Namespace: "shop", Name: "app", Annotations: map[string]string{keptlayers.Annotation: "old=h1"},
			}}).AppsV1()}
		first := runtime.Container{ID: "first", Labels: map[string]string{spec.LabelContainer: "app"}}
		held := k.Hold(t.Context(), newPod("old"), docker, []runtime.Container{first}, false)
		k.Namespaces = namespaces{uid: "present"}
		_, found, err := k.Holder(t.Context(), "shop", "old", "app")
		err = errors.Join(held, err, k.Inherit(t.Context(), next, "app", "second", nil),
			k.Sweep(t.Context(), func(types.UID, string) (bool, bool) { return false, false }))
		if err != nil || found != want || (e.at == "second") != want || (e.holders != nil) != want {
			t.Errorf("made in %q: found %v, %d holders, and the layer is in %s: %v", madeIn, found, len(e.holders), e.at, err)
		}
	}
}

// The peer was dead while the namespace was deleted and made again.
func TestAnOrphanStaysWithTheNamespaceItWasMadeIn(t *testing.T) {
	for madeIn, want := range map[types.UID]bool{"deleted": false, "present": true} {
		e, next := &engine{at: "first"}, newPod("new")
		next.Annotations[keptlayers.Annotation] = "old=h1"
		pods := cache.NewIndexer(cache.MetaNamespaceKeyFunc, cache.Indexers{cache.NamespaceIndex: cache.MetaNamespaceIndexFunc})
		k := Keeper{Peer: "h1", Engine: e, Pods: corelisters.NewPodLister(pods), Namespaces: namespaces{uid: madeIn},
			Workloads: fake.NewClientset(&appsv1.DaemonSet{ObjectMeta: next.ObjectMeta}).AppsV1()}
		made := runtime.ContainerSpec{Labels: map[string]string{spec.LabelContainer: "app"}}
		k.Label(newPod("old"), &made)
		k.Namespaces = namespaces{uid: "present"}
		err := errors.Join(pods.Add(next),
			k.HoldOrphan(t.Context(), spec.Identity{Namespace: "shop", UID: "old"}, []runtime.Container{{ID: "first", Labels: made.Labels}}))
		if _, found, findErr := k.Holder(t.Context(), "shop", "old", "app"); err != nil || findErr != nil || found != want {
			t.Errorf("made in %q: found %v: %v, %v", madeIn, found, err, findErr)
		}
	}
}
