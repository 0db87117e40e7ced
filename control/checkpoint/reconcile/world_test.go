package reconcile

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"testing"
	"time"

	snapshotv1 "github.com/kubernetes-csi/external-snapshotter/client/v8/apis/volumesnapshot/v1"
	fakesnapshots "github.com/kubernetes-csi/external-snapshotter/client/v8/clientset/versioned/fake"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	fakedynamic "k8s.io/client-go/dynamic/fake"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/client-go/tools/record"

	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
)

// world is an API in memory, and plays the peers and the other controllers. Each of its namespaces has the Checkpoint
// "v2" of a StatefulSet with the claims data and log.
type world struct {
	*reconciler
	t          *testing.T
	ctx        context.Context
	namespaces []string
	alive      []string

	leading  bool // the writes are the leader's
	writes   int
	dieAt    int // the leader dies before its write of this number
	revision int

	captureErr error
	captured   int
	checkErr   error
	full       []string       // peers
	restored   map[string]int // how often, by volume
}

var errDead = errors.New("the leader has died")

func newWorld(t *testing.T, namespaces ...string) *world {
	//lint:ignore SA1019 its module has no other
	api, snapshots := fake.NewSimpleClientset(), fakesnapshots.NewSimpleClientset()
	objects := fakedynamic.NewSimpleDynamicClientWithCustomListKinds(runtime.NewScheme(),
		map[schema.GroupVersionResource]string{checkpoint.Resource(): "CheckpointList"})
	w := &world{t: t, ctx: t.Context(), namespaces: namespaces, alive: []string{"h1", "h2", "h3"}, restored: map[string]int{}}
	w.version(&api.Fake, api.Tracker())
	w.version(&snapshots.Fake, snapshots.Tracker())
	w.version(&objects.Fake, objects.Tracker())
	w.reconciler = &reconciler{memories: map[key]*memory{}, Config: Config{
		Checkpoints: checkpoint.ClientOf(api, objects), API: api, Snapshots: snapshots, Peers: w,
		Alive:  func() []string { return slices.Clone(w.alive) },
		Events: &record.FakeRecorder{}, Log: slog.New(slog.DiscardHandler),
	}}
	for i, namespace := range namespaces {
		w.claim(namespace, "data", w.alive[i])
		w.claim(namespace, "log", w.alive[i])
		w.pod(namespace, "db-0", "apps/v1")
		w.must(w.Checkpoints.Create(w.ctx, &checkpoint.Checkpoint{
			ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "v2"},
			Spec:       checkpoint.Spec{Armed: true, Claims: []string{"data", "log"}, Namespaces: namespaces},
		}))
	}
	return w
}

// version gives a pretended API UIDs, compare-and-set and finalizers, and cuts the leader off when it dies.
func (w *world) version(f *clienttesting.Fake, objects clienttesting.ObjectTracker) {
	f.PrependReactor("*", "*", func(a clienttesting.Action) (bool, runtime.Object, error) {
		if verb := a.GetVerb(); w.leading && verb != "get" && verb != "list" {
			w.writes++
		}
		if w.leading && w.dead() {
			return true, nil, errDead
		}
		if create, is := a.(clienttesting.CreateActionImpl); is && len(create.CreateOptions.DryRun) > 0 {
			return true, create.Object, nil
		}
		write, is := a.(clienttesting.CreateAction)
		if !is {
			return false, nil, nil
		}
		next := write.GetObject().(metav1.Object)
		w.revision++
		if a.GetVerb() == "create" {
			next.SetUID(types.UID("uid-" + strconv.Itoa(w.revision)))
		} else if now, err := objects.Get(a.GetResource(), a.GetNamespace(), next.GetName()); err != nil {
			return true, nil, err
		} else if now.(metav1.Object).GetResourceVersion() != next.GetResourceVersion() {
			return true, nil, apierrors.NewConflict(a.GetResource().GroupResource(), next.GetName(), errors.New("changed"))
		} else if next.GetDeletionTimestamp() != nil && len(next.GetFinalizers()) == 0 {
			return true, write.GetObject(), objects.Delete(a.GetResource(), a.GetNamespace(), next.GetName())
		}
		next.SetResourceVersion(strconv.Itoa(w.revision))
		return false, nil, nil
	})
}

func (w *world) dead() bool { return w.dieAt > 0 && w.writes >= w.dieAt }

func (w *world) must(_ any, err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) claim(namespace, name, home string) {
	pv := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: namespace + "-" + name}}
	claim, err := w.API.CoreV1().PersistentVolumeClaims(namespace).Create(w.ctx, &corev1.PersistentVolumeClaim{
		ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: corev1.PersistentVolumeClaimSpec{VolumeName: pv.Name},
	}, metav1.CreateOptions{})
	w.must(nil, err)
	pv.Spec.ClaimRef = &corev1.ObjectReference{Namespace: namespace, Name: name, UID: claim.UID}
	pv.Spec.CSI = &corev1.CSIPersistentVolumeSource{
		Driver: volume.Driver, VolumeHandle: pv.Name, VolumeAttributes: map[string]string{"kind": volume.KindReplicated},
	}
	w.must(nil, volume.WriteRecord(pv, lifecycle.Record{Made: true, Copies: []string{"h3"}, State: lifecycle.State{
		History: []lifecycle.Epoch{{Number: 1, Primary: home}}, Group: []string{namespace + "-data", namespace + "-log"},
	}}))
	w.must(w.API.CoreV1().PersistentVolumes().Create(w.ctx, pv, metav1.CreateOptions{}))
}

// pod makes one with the claim data. owner is the API version of its controller, if it has one.
func (w *world) pod(namespace, name, owner string) {
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: name}}
	pod.Spec.Volumes = []corev1.Volume{{VolumeSource: corev1.VolumeSource{
		PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data"},
	}}}
	if owner != "" {
		pod.OwnerReferences = []metav1.OwnerReference{{APIVersion: owner, Kind: "StatefulSet", Name: "db", Controller: new(true)}}
	}
	w.must(w.API.CoreV1().Pods(namespace).Create(w.ctx, pod, metav1.CreateOptions{}))
}

func (w *world) pods(namespace string) int {
	pods, err := w.API.CoreV1().Pods(namespace).List(w.ctx, metav1.ListOptions{})
	w.must(nil, err)
	return len(pods.Items)
}

func (w *world) refs() (refs []checkpoint.Ref) {
	for _, namespace := range w.namespaces {
		refs = append(refs, checkpoint.Ref{Namespace: namespace, Name: "v2"})
	}
	return refs
}

func (w *world) get(namespace string) *checkpoint.Checkpoint {
	w.t.Helper()
	cp, err := w.Checkpoints.Get(w.ctx, checkpoint.Ref{Namespace: namespace, Name: "v2"})
	w.must(nil, err)
	return cp
}

func (w *world) change(namespace string, change func(*checkpoint.Checkpoint)) {
	cp := w.get(namespace)
	change(cp)
	w.must(w.Checkpoints.Update(w.ctx, cp))
}

func (w *world) key() key {
	return keyOf(&checkpoint.Checkpoint{
		ObjectMeta: metav1.ObjectMeta{Namespace: w.namespaces[0], Name: "v2"}, Spec: checkpoint.Spec{Namespaces: w.namespaces},
	})
}

// lead makes one pass of the leader. After its death the next one knows nothing.
func (w *world) lead() {
	w.t.Helper()
	w.leading = true
	s := &set{reconciler: w.reconciler, memory: w.memoryOf(w.key())}
	err := s.read(w.ctx, w.key())
	if err == nil {
		err = s.advance(w.ctx)
	}
	if w.leading = false; w.dead() {
		w.dieAt = 0
		w.forget(w.key())
	} else if err != nil {
		w.t.Fatal(err)
	}
}

// settle lets everybody work until nothing is written any more. each is called after each pass of the leader.
func (w *world) settle(each ...func()) {
	w.t.Helper()
	for range 12 {
		w.lead()
		for _, check := range each {
			check()
		}
		w.bindSnapshots()
		w.obeyOrders()
	}
	before := w.writes
	if w.lead(); w.writes != before {
		w.t.Fatal("the leader keeps writing")
	}
}

func (w *world) take() {
	w.t.Helper()
	w.change(w.namespaces[0], func(cp *checkpoint.Checkpoint) { cp.Spec.Take = true })
	w.settle()
	w.allAre(checkpoint.Taken)
}

func (w *world) allAre(want checkpoint.Phase) {
	w.t.Helper()
	for _, namespace := range w.namespaces {
		if status := w.get(namespace).Status; status.Phase != want {
			w.t.Fatalf("%s is not %s: %+v, %+v", namespace, want, status, status.Restore)
		}
	}
}

func (w *world) snapshots() []snapshotv1.VolumeSnapshot {
	all, err := w.Snapshots.SnapshotV1().VolumeSnapshots("").List(w.ctx, metav1.ListOptions{})
	w.must(nil, err)
	return all.Items
}

// bindSnapshots gives each VolumeSnapshot a content on its volume's primary, with a copy on h3.
func (w *world) bindSnapshots() {
	for _, v := range w.snapshots() {
		if v.Status != nil {
			continue
		}
		of, id := v.Namespace+"-"+*v.Spec.Source.PersistentVolumeClaimName, v.Annotations[volume.CapturedAnnotation]
		content := &snapshotv1.VolumeSnapshotContent{ObjectMeta: metav1.ObjectMeta{
			Name: volume.ContentPrefix + string(v.UID), Annotations: map[string]string{
				volume.HomeAnnotation: w.record(of).Primary(), volume.CopiesAnnotation: "h3", volume.FromAnnotation: id,
			},
		}}
		content.Spec.Driver, content.Spec.Source.VolumeHandle = volume.Driver, new(of+"/"+id)
		content.Spec.VolumeSnapshotRef.UID = v.UID
		w.must(w.Snapshots.SnapshotV1().VolumeSnapshotContents().Create(w.ctx, content, metav1.CreateOptions{}))
		v.Status = &snapshotv1.VolumeSnapshotStatus{ReadyToUse: new(true), BoundVolumeSnapshotContentName: &content.Name}
		w.must(w.Snapshots.SnapshotV1().VolumeSnapshots(v.Namespace).UpdateStatus(w.ctx, &v, metav1.UpdateOptions{}))
	}
}

func (w *world) record(name string) *lifecycle.Record {
	pv, err := w.API.CoreV1().PersistentVolumes().Get(w.ctx, name, metav1.GetOptions{})
	w.must(nil, err)
	return new(volume.RecordOf(pv, nil))
}

// obeyOrders promotes each volume that has an order.
func (w *world) obeyOrders() {
	pvs, err := w.API.CoreV1().PersistentVolumes().List(w.ctx, metav1.ListOptions{})
	w.must(nil, err)
	for _, pv := range pvs.Items {
		r := volume.RecordOf(&pv, nil)
		if r.Restore.Name == "" || !slices.Contains(w.alive, r.Restore.Peer) {
			continue
		}
		cp := w.get(pv.Spec.ClaimRef.Namespace)
		pods, err := w.Checkpoints.Pods(w.ctx, cp.Namespace)
		w.must(nil, err)
		uses := func(pod *corev1.Pod) bool {
			return cp.Stops(pod) || pod.Spec.Volumes[0].PersistentVolumeClaim.ClaimName == pv.Spec.ClaimRef.Name
		}
		if slices.ContainsFunc(pods, uses) || !cp.Holding() {
			w.t.Fatalf("volume %s is ordered back while pods run, or may start", r.Name)
		}
		w.restored[r.Name]++
		w.must(nil, volume.WriteRecord(&pv, r.Promoted(lifecycle.Promotion{Epoch: lifecycle.Epoch{
			Number: r.Epoch().Number + 1, Primary: r.Restore.Peer, Source: r.Restore.Name,
			From: lifecycle.Position{Snapshot: r.Restore.Snapshot}, Replaced: lifecycle.Position{Epoch: 1, Snapshot: "ruined"},
		}})))
		w.must(w.API.CoreV1().PersistentVolumes().Update(w.ctx, &pv, metav1.UpdateOptions{}))
	}
}

func (w *world) Capturable(context.Context, string, []string) error { return w.checkErr }

func (w *world) Capture(_ context.Context, volumes map[string][]string) (map[string]string, error) {
	w.captured++
	ids := map[string]string{}
	for _, names := range volumes {
		for _, name := range names {
			ids[name] = volume.NewSnapshot(time.Unix(int64(w.captured), 0), volume.Snapshot{}).ID
		}
	}
	return ids, w.captureErr
}

func (w *world) Heads(ctx context.Context, peer string, names []string) (lifecycle.Report, error) {
	report := lifecycle.Report{Heads: map[string]lifecycle.Position{}}
	if !slices.Contains(w.alive, peer) {
		return report, fmt.Errorf("%s is away", peer)
	}
	for _, name := range names {
		if content, err := w.Snapshots.SnapshotV1().VolumeSnapshotContents().Get(ctx, name, metav1.GetOptions{}); err == nil {
			report.Heads[name] = lifecycle.Position{Snapshot: content.Annotations[volume.FromAnnotation]}
		} else if pv, err := w.API.CoreV1().PersistentVolumes().Get(ctx, name, metav1.GetOptions{}); err == nil {
			report.Heads[name] = lifecycle.Position{Snapshot: pv.Annotations[volume.FromAnnotation]}
		}
	}
	return report, nil
}

func (w *world) KeptAs(_ context.Context, peer, _, _ string) (string, error) {
	return "kept-on-" + peer, nil
}

func (w *world) Room(_ context.Context, peer string) (int64, error) {
	if slices.Contains(w.full, peer) {
		return scarce - 1, nil
	}
	return 1 << 40, nil
}
