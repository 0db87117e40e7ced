package executor_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"strconv"
	"sync"
	"testing"

	fakesnapshots "github.com/kubernetes-csi/external-snapshotter/client/v8/clientset/versioned/fake"
	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	fakedynamic "k8s.io/client-go/dynamic/fake"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"

	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/control/checkpoint/reconcile"
	"github.com/rundigitalplatform/rookery/control/rebalance"
	"github.com/rundigitalplatform/rookery/raftstore"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
	"github.com/rundigitalplatform/rookery/volume/operation"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
	"github.com/rundigitalplatform/rookery/volume/operation/runner"
)

const claim = "shop/db"

var (
	pods    = v1.SchemeGroupVersion.WithResource("pods")
	volumes = v1.SchemeGroupVersion.WithResource("persistentvolumes")
	nodes   = v1.SchemeGroupVersion.WithResource("nodes")
	peers   = []string{"h1", "h2", "h3"}
	quiet   = slog.New(slog.DiscardHandler)
)

// world has one claim on h1, the pod of a StatefulSet, and the real store of operations. It plays the peers, the
// scheduler and the StatefulSet's controller, and checks each request that a plan makes.
type world struct {
	*testing.T
	store     *runner.Store
	objects   clienttesting.ObjectTracker
	api       *fake.Clientset // for users, whose requests are not checked
	custom    *fakedynamic.FakeDynamicClient
	snapshots *fakesnapshots.Clientset
	set       *appsv1.StatefulSet

	mu       sync.Mutex // is held for a request or a tick
	revision int
	restores int
	gated    bool // an inline operation has the files
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func newWorld(t *testing.T) *world {
	found := volume.Found{Name: "pv", Peer: "h1", Size: 1 << 30}
	pvc := must(found.Claim("shop", "db"))
	pv := found.Volume(pvc, nil)
	w := &world{
		T: t, store: runner.NewStore(raftstore.NewMemory(), "h1"), objects: fake.NewSimpleClientset(pvc, pv).Tracker(),
		set:    &appsv1.StatefulSet{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "db", UID: "set"}},
		custom: fakedynamic.NewSimpleDynamicClient(runtime.NewScheme()),
	}
	//lint:ignore SA1019 its module has no other
	w.snapshots = fakesnapshots.NewSimpleClientset()
	w.set.Spec.Replicas, w.api = new(int32(1)), w.client(nil)
	for _, name := range peers {
		must(0, w.objects.Add(&v1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}, Status: v1.NodeStatus{
			Conditions:  []v1.NodeCondition{{Type: v1.NodeReady, Status: v1.ConditionTrue}},
			Allocatable: v1.ResourceList{v1.ResourcePods: resource.MustParse("9")},
		}}))
	}
	must(0, w.objects.Add(w.newPod()))
	for !runs(w.pod()) {
		w.tick()
	}
	return w
}

func (w *world) pod() *v1.Pod              { return must(w.objects.Get(pods, "shop", "db-0")).(*v1.Pod) }
func (w *world) node(name string) *v1.Node { return must(w.objects.Get(nodes, "", name)).(*v1.Node) }
func (w *world) pv() *v1.PersistentVolume {
	return must(w.objects.Get(volumes, "", "pv")).(*v1.PersistentVolume)
}
func (w *world) record() *lifecycle.Record { return new(volume.RecordOf(w.pv(), nil)) }
func runs(pod *v1.Pod) bool                { return len(pod.Status.ContainerStatuses) > 0 }

func (w *world) newPod() *v1.Pod {
	w.revision++
	return &v1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "db-0", UID: types.UID(strconv.Itoa(w.revision)),
			OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(w.set, appsv1.SchemeGroupVersion.WithKind("StatefulSet"))}},
		Spec: v1.PodSpec{SchedulingGates: []v1.PodSchedulingGate{{Name: checkpoint.Gate}}, Volumes: []v1.Volume{{
			VolumeSource: v1.VolumeSource{PersistentVolumeClaim: &v1.PersistentVolumeClaimVolumeSource{ClaimName: "db"}}}}},
	}
}

// client is that of a run, or with nil of a user. It has compare-and-set, and fails once the run's turn is over.
func (w *world) client(run executor.Journal) *fake.Clientset {
	client := &fake.Clientset{}
	client.AddReactor("*", "*", func(a clienttesting.Action) (bool, runtime.Object, error) {
		w.mu.Lock()
		defer w.mu.Unlock()
		if run != nil && run.Turn().Err() != nil {
			return true, nil, runner.ErrSuspended
		} else if verb := a.GetVerb(); verb == "get" || verb == "list" {
			return clienttesting.ObjectReaction(w.objects)(a)
		} else if a.GetResource() == pods {
			return true, nil, w.stop(run)
		}
		before := w.record()
		object, err := w.write(a)
		w.checkOrders(run, before, w.record())
		return true, object, err
	})
	return client
}

func (w *world) write(a clienttesting.Action) (runtime.Object, error) {
	var base metav1.PartialObjectMetadata
	if patch, is := a.(clienttesting.PatchAction); is {
		must(0, json.Unmarshal(patch.GetPatch(), &base))
		base.Name = patch.GetName()
	} else {
		next := a.(clienttesting.CreateAction).GetObject().(metav1.Object)
		base.Name, base.ResourceVersion = next.GetName(), next.GetResourceVersion()
	}
	if now, err := w.objects.Get(a.GetResource(), a.GetNamespace(), base.Name); err == nil &&
		now.(metav1.Object).GetResourceVersion() != base.ResourceVersion {
		return nil, apierrors.NewConflict(a.GetResource().GroupResource(), base.Name, errors.New("changed"))
	}
	_, object, err := clienttesting.ObjectReaction(w.objects)(a)
	if err == nil {
		w.update(a.GetResource(), object)
	}
	return object, err
}

func (w *world) update(resource schema.GroupVersionResource, object runtime.Object) {
	w.revision++
	object.(metav1.Object).SetResourceVersion(strconv.Itoa(w.revision))
	must(0, w.objects.Update(resource, object, object.(metav1.Object).GetNamespace()))
}

// stored is the record of a run, which must have the claim locked and must not have failed.
func (w *world) stored(run executor.Journal, does string) operation.Operation {
	all := must(w.store.List())
	op := all[slices.IndexFunc(all, func(op operation.Operation) bool { return op.ID == run.Status().ID })]
	if op.Ended != nil || op.Failure != "" || !slices.Contains(op.Claims, claim) {
		w.Errorf("%+v %s", op.Status, does)
	}
	return op
}

func (w *world) stop(run executor.Journal) error {
	pod, r := w.pod(), w.record()
	if run != nil && runs(pod) && pod.DeletionTimestamp == nil {
		op := w.stored(run, "stops the pod")
		if op.Step != operation.StopPods && op.Step != operation.Commit {
			w.Errorf("%s stops the pod at the step %q", op.Title, op.Step)
		}
		if op.Kind.Relocates() && (len(r.InSync) == 0 || r.Target != "" && !slices.Contains(r.InSync, r.Target)) {
			w.Errorf("%s stops the pod before the copy is in sync", op.Title)
		}
	}
	pod.DeletionTimestamp = new(metav1.Now())
	w.update(pods, pod)
	return nil
}

func (w *world) checkOrders(run executor.Journal, before, now *lifecycle.Record) {
	restores := now.Restore.Name != "" && now.Restore != before.Restore
	if restores || now.Target != "" && now.Target != before.Target || now.Promote != "" && now.Promote != before.Promote {
		if op := w.stored(run, "writes an order"); restores && now.Restore.Peer != "" && (runs(w.pod()) || op.Step != operation.Commit) {
			w.Errorf("%s orders the volume back at the step %q, or under its pod", op.Title, op.Step)
		}
	}
}

// tick makes one change.
func (w *world) tick() {
	held := w.holding()
	w.mu.Lock()
	defer w.mu.Unlock()
	pod, pv, r := w.pod(), w.pv(), *w.record()
	promote := func(to lifecycle.Source) {
		copies := slices.DeleteFunc(append(r.InSync, r.Primary()), func(peer string) bool { return peer == to.Peer })
		r = r.Promoted(lifecycle.Promotion{Copies: copies, InSync: copies, Epoch: lifecycle.Epoch{
			Number: r.Epoch().Number + 1, Primary: to.Peer, Source: to.Name, From: lifecycle.Position{Snapshot: to.Snapshot},
		}})
	}
	switch {
	case pod.DeletionTimestamp != nil:
		pod = w.newPod()
	case r.Promote != "": // the fence ends the pod
		pod = w.newPod()
		promote(lifecycle.Source{Peer: r.Promote})
	case r.Target != "" && !slices.Contains(r.InSync, r.Target):
		r.InSync = append(r.InSync, r.Target)
	case runs(pod) || w.gated:
		return
	case r.Restore.Peer != "":
		w.restores++
		promote(r.Restore)
	case r.Restore.Name != "" || held:
		return
	case pod.Spec.NodeName == "":
		steered := cmp.Or(must(rebalance.ReadState(w.rebalancing())).Active, &rebalance.Active{}).To
		choice := slices.Concat([]string{r.Target, steered, r.Primary()}, r.InSync, peers)
		pod.Spec.SchedulingGates, pod.Spec.NodeName = nil, choice[slices.IndexFunc(choice, w.open)]
	case pod.Spec.NodeName != r.Primary():
		promote(lifecycle.Source{Peer: pod.Spec.NodeName})
	default:
		pod.Status.ContainerStatuses = []v1.ContainerStatus{{Ready: true}}
		pod.Status.Conditions = []v1.PodCondition{{Type: v1.PodReady, Status: v1.ConditionTrue}}
	}
	must(0, volume.WriteRecord(pv, r))
	w.update(volumes, pv)
	w.update(pods, pod)
}

func (w *world) open(peer string) bool { return peer != "" && !w.node(peer).Spec.Unschedulable }

func (w *world) holding() bool {
	return slices.ContainsFunc([]string{"first", "second"}, func(name string) bool {
		cp, err := checkpoint.ClientOf(w.api, w.custom).Get(w.Context(), checkpoint.Ref{Namespace: "shop", Name: name})
		return err == nil && cp.Holding()
	})
}

// stores are the disks of the peers, which all have the snapshot "old" of everything.
type stores struct{ reconcile.Peers }

func (stores) Heads(_ context.Context, _ string, names []string) (lifecycle.Report, error) {
	return lifecycle.Report{Heads: map[string]lifecycle.Position{names[0]: {Snapshot: "old"}}}, nil
}

func (stores) Promotion(context.Context, string) (none inventory.Promotion, _ error) {
	return none, nil
}
func (stores) Discard(context.Context, string) error { return nil }
