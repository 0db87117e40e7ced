package reconcile

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	fakesnapshots "github.com/kubernetes-csi/external-snapshotter/client/v8/clientset/versioned/fake"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/api/dropped"
	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/lifecycle"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
)

// Wherever a leader dies, the namespaces are taken at one moment, and each volume goes back exactly once.
func TestLeaderDiesAtEachWrite(t *testing.T) {
	for at := 1; ; at++ {
		w := newWorld(t, "db", "shop")
		w.dieAt = at
		w.change("shop", func(cp *checkpoint.Checkpoint) { cp.Spec.Take = true })
		captured := 0
		w.settle(func() {
			if captured == 0 && !(w.get("db").Pending() && w.get("shop").Pending()) {
				captured = w.captured // the new version starts
			}
		})
		w.allAre(checkpoint.Taken)
		for _, v := range w.snapshots() {
			taken, err := volume.ParseSnapshot(v.Annotations[volume.CapturedAnnotation])
			if err != nil || taken.Taken.Unix() != int64(captured) || len(w.snapshots()) != 4 {
				t.Fatalf("death at %d: %s is not one of the four snapshots of capture %d: %v", at, v.Name, captured, err)
			}
		}

		w.must(w.Checkpoints.RequestRestore(w.ctx, w.refs(), ""))
		w.settle()
		w.allAre(checkpoint.Held)
		kept, err := w.Checkpoints.Restore(w.ctx, w.refs(), "")
		if err != nil || !slices.Equal(kept, []string{"kept-on-h1", "kept-on-h2"}) {
			t.Fatalf("death at %d: kept is %v: %v", at, kept, err)
		}
		w.must(nil, w.Checkpoints.Release(w.ctx, w.refs()))
		w.settle()
		w.pod("db", "db-0", "apps/v1")
		w.must(w.Checkpoints.Restore(w.ctx, w.refs(), ""))
		w.settle()
		w.allAre(checkpoint.Released)
		for _, name := range []string{"db-data", "db-log", "shop-data", "shop-log"} {
			if w.restored[name] != 1 || w.pods("db") != 1 {
				t.Fatalf("death at %d: volumes went back %v times, and %d pods run", at, w.restored, w.pods("db"))
			}
		}
		w.unprotected()
		if w.dieAt != 0 {
			if at < 30 {
				t.Fatalf("there were only %d writes", at)
			}
			return
		}
	}
}

func (w *world) unprotected() {
	w.t.Helper()
	for _, v := range w.snapshots() {
		if finalizers := slices.Concat(v.Finalizers, w.get(v.Namespace).Finalizers); len(finalizers) > 0 {
			w.t.Fatalf("%s or its Checkpoint keeps the finalizers %v", v.Name, finalizers)
		}
	}
}

// What one namespace lacks keeps all from being restored, also when it is there later.
func TestRefusals(t *testing.T) {
	for name, c := range map[string]struct {
		do   func(w *world) error
		says string
		gone bool
	}{
		"a snapshot is deleted": {func(w *world) error {
			name := w.get("shop").Status.Volumes[1].Snapshot
			return w.Snapshots.SnapshotV1().VolumeSnapshots("shop").Delete(w.ctx, name, metav1.DeleteOptions{})
		}, "with the data of claim log, was deleted", true},
		"a claim is deleted": {func(w *world) error {
			return w.API.CoreV1().PersistentVolumeClaims("shop").Delete(w.ctx, "log", metav1.DeleteOptions{})
		}, "claim shop/log was deleted", true},
		"a Checkpoint is deleted": {func(w *world) error {
			return w.Checkpoints.Delete(w.ctx, w.get("shop"))
		}, "not in all of the namespaces", true},
		"a claim is being moved": {func(w *world) error {
			pv, err := w.API.CoreV1().PersistentVolumes().Get(w.ctx, "shop-log", metav1.GetOptions{})
			w.must(nil, err)
			pv.Annotations[volume.TargetAnnotation] = "h3"
			_, err = w.API.CoreV1().PersistentVolumes().Update(w.ctx, pv, metav1.UpdateOptions{})
			return err
		}, "is being moved to h3", false},
		"a pod is an operator's": {func(w *world) error {
			w.pod("shop", "pg-1", "example.org/v1")
			return nil
		}, "would start it again", false},
		"a primary is away":  {func(w *world) error { w.alive = []string{"h1", "h3"}; return nil }, "peer h2", false},
		"a pod has no owner": {func(w *world) error { w.pod("shop", "debug", ""); return nil }, "pod shop/debug", false},
		"it is withdrawn":    {func(w *world) error { return w.Checkpoints.Release(w.ctx, w.refs()[1:]) }, "withdrawn", false},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, "db", "shop")
			w.take()
			w.must(w.Checkpoints.RequestRestore(w.ctx, w.refs(), ""))
			w.must(nil, c.do(w))
			w.settle()
			w.alive = []string{"h1", "h2", "h3"}
			w.settle()
			status := w.get("db").Status
			if a := status.Restore; status.Phase != checkpoint.Taken || !strings.Contains(a.Refused, c.says) || a.Gone != c.gone {
				t.Errorf("it is %s, and the answer is %+v", status.Phase, a)
			}
			if len(w.restored) > 0 || w.pods("db") != 1 {
				t.Errorf("%v went back, and %d pods run", w.restored, w.pods("db"))
			}
		})
	}
}

func TestRefusedRestoreIsAskedForAgain(t *testing.T) {
	w := newWorld(t, "db", "shop")
	w.take()
	w.alive = []string{"h1"}
	w.must(w.Checkpoints.RequestRestore(w.ctx, w.refs(), ""))
	w.settle()
	w.alive = []string{"h1", "h2", "h3"}
	w.must(w.Checkpoints.RequestRestore(w.ctx, w.refs(), ""))
	w.settle()
	w.allAre(checkpoint.Held)
}

func TestRestoreNeedsTheWordOfEachNamespace(t *testing.T) {
	w := newWorld(t, "db", "shop")
	w.take()
	w.change("db", func(cp *checkpoint.Checkpoint) {
		cp.Spec.Restore = &checkpoint.Request{ID: "1", Namespaces: w.namespaces}
	})
	w.settle()
	w.allAre(checkpoint.Taken)

	w.must(w.Checkpoints.RequestRestore(w.ctx, w.refs()[:1], ""))
	w.settle()
	if w.get("db").Status.Phase != checkpoint.Held || w.restored["shop-data"] > 0 || w.pods("shop") != 1 {
		t.Errorf("db is %s, and %v went back", w.get("db").Status.Phase, w.restored)
	}
}

func TestCheckpointThatIsNotNamedStaysOut(t *testing.T) {
	w := newWorld(t, "db", "shop")
	w.change("shop", func(cp *checkpoint.Checkpoint) { cp.Spec.Namespaces = nil })
	w.change("db", func(cp *checkpoint.Checkpoint) { cp.Spec.Take = true })
	w.settle()
	if db, shop := w.get("db").Status.Phase, w.get("shop").Status.Phase; db != checkpoint.Taken || shop != "" {
		t.Errorf("db is %q, and shop %q", db, shop)
	}
}

// A claim can name any volume. It gets no snapshot of one that is not bound to it.
func TestVolumeOfAnotherClaimIsNotCovered(t *testing.T) {
	w := newWorld(t, "db")
	w.claim("bank", "data", "h2")
	claim, err := w.API.CoreV1().PersistentVolumeClaims("db").Get(w.ctx, "log", metav1.GetOptions{})
	w.must(nil, err)
	claim.Spec.VolumeName = "bank-data"
	w.must(w.API.CoreV1().PersistentVolumeClaims("db").Update(w.ctx, claim, metav1.UpdateOptions{}))
	w.take()
	if got := w.get("db").Status.Volumes; len(got) != 1 || got[0].Name != "db-data" {
		t.Errorf("it covers %+v", got)
	}
}

func TestClaimThatTheUpdateDeletesIsNamed(t *testing.T) {
	w := newWorld(t, "db")
	w.settle()
	w.must(nil, w.API.CoreV1().PersistentVolumeClaims("db").Delete(w.ctx, "log", metav1.DeleteOptions{}))
	w.take()
	if o, err := w.Checkpoints.Outcome(w.ctx, w.refs()[0]); err != nil || !slices.Equal(o.Deleted, []string{"log"}) {
		t.Errorf("the outcome is %+v, %v", o, err)
	}
}

func TestDroppedClaimDoesNotPreventARestore(t *testing.T) {
	for _, claims := range [][]string{{"log"}, {"log", "data"}} {
		w, all := newWorld(t, "db"), dropped.Claims{}
		w.take()
		for _, claim := range claims {
			w.must(nil, w.API.CoreV1().PersistentVolumeClaims("db").Delete(w.ctx, claim, metav1.DeleteOptions{}))
			all[claim] = dropped.Claim{Volume: "db-" + claim, At: metav1.Now()}
		}
		w.must(w.API.CoreV1().Namespaces().
			Create(w.ctx, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "db"}}, metav1.CreateOptions{}))
		w.must(nil, all.Write(w.ctx, w.API, "db"))
		w.must(w.Checkpoints.RequestRestore(w.ctx, w.refs(), ""))
		w.settle()
		if w.allAre(checkpoint.Held); len(w.restored) != 2-len(claims) {
			t.Errorf("without %v, %v went back", claims, w.restored)
		}
	}
}

// A second `compose up` is the cure for an interrupted import.
func TestVolumesWithoutDataBlockNothing(t *testing.T) {
	w := newWorld(t, "db")
	for name, change := range map[string]func(*corev1.PersistentVolume){
		"db-log":  volume.AwaitImport,
		"db-data": func(pv *corev1.PersistentVolume) { delete(pv.Annotations, volume.MadeAnnotation) },
	} {
		pv, err := w.API.CoreV1().PersistentVolumes().Get(w.ctx, name, metav1.GetOptions{})
		w.must(nil, err)
		change(pv)
		w.must(w.API.CoreV1().PersistentVolumes().Update(w.ctx, pv, metav1.UpdateOptions{}))
	}
	w.change("db", func(cp *checkpoint.Checkpoint) { cp.Spec.By, cp.Spec.Required = "compose db", true })
	w.settle()
	if w.allAre(checkpoint.Skipped); w.get("db").Blocks() {
		t.Error("it blocks the update")
	}
}

// After the restore of a cluster, a Source must not update an application before that has its files.
func TestVolumeThatAwaitsItsFilesIsNamed(t *testing.T) {
	w := newWorld(t, "db")
	pv, err := w.API.CoreV1().PersistentVolumes().Get(w.ctx, "db-log", metav1.GetOptions{})
	w.must(nil, err)
	volume.Await(pv, "h1")
	w.must(w.API.CoreV1().PersistentVolumes().Update(w.ctx, pv, metav1.UpdateOptions{}))
	if w.settle(); !strings.Contains(w.get("db").Status.Message, "claim log are still in a backup") {
		t.Errorf("it is %+v", w.get("db").Status)
	}
}

func TestPeerDiesWithTheRestoredVolume(t *testing.T) {
	w := newWorld(t, "db")
	w.take()
	w.must(w.Checkpoints.RequestRestore(w.ctx, w.refs(), ""))
	w.settle(func() {
		if len(w.restored) > 0 {
			return
		} else if w.obeyOrders(); len(w.restored) > 0 {
			w.alive = []string{"h2", "h3"}
		}
	})
	w.allAre(checkpoint.Held)
	if home := w.record("db-data").Primary(); home != "h3" {
		t.Errorf("the volume is on %s", home)
	}
}

func TestHoldStopsPodsThatSlipThrough(t *testing.T) {
	w := newWorld(t, "db")
	w.take()
	w.must(w.Checkpoints.RequestRestore(w.ctx, w.refs(), ""))
	w.settle()
	w.pod("db", "db-0", "apps/v1")
	if w.settle(); w.pods("db") > 0 {
		t.Error("a pod runs during the hold")
	}
}

func TestRestoreWaitsForAPodOnADeadPeerOnlyIfThatHasAVolume(t *testing.T) {
	w := newWorld(t, "db")
	w.change("db", func(cp *checkpoint.Checkpoint) { cp.Spec.Workloads = []checkpoint.Workload{{Kind: "Job", Name: "j"}} })
	w.take()
	pod, err := w.API.CoreV1().Pods("db").Get(w.ctx, "db-0", metav1.GetOptions{})
	w.must(nil, err)
	pod.DeletionTimestamp, pod.Spec.NodeName = new(metav1.Now()), "h9"
	pod.Finalizers, pod.OwnerReferences[0].Kind, pod.OwnerReferences[0].Name = []string{"stays"}, "Job", "j"
	s := &set{reconciler: w.reconciler}
	for _, waits := range []bool{true, false} {
		pod, err = w.API.CoreV1().Pods("db").Update(w.ctx, pod, metav1.UpdateOptions{})
		w.must(nil, err)
		if err := executor.Once(w.ctx, w.API, undo{set: s, cp: w.get("db")}.stopPods); (err != nil) != waits {
			t.Errorf("with the volumes %v it says %v", pod.Spec.Volumes, err)
		}
		pod.Spec.Volumes = nil
	}
}

func TestHoldLeavesAnOperatorsPodAlone(t *testing.T) {
	w := newWorld(t, "db")
	w.take()
	w.must(w.Checkpoints.RequestRestore(w.ctx, w.refs(), ""))
	w.settle()
	w.pod("db", "pg-1", "example.org/v1")
	w.pod("db", "debug", "")
	w.must(nil, w.Checkpoints.Release(w.ctx, w.refs()))
	w.settle()
	if w.allAre(checkpoint.Released); w.pods("db") != 2 {
		t.Errorf("%d pods are left", w.pods("db"))
	}
}

func TestFullDiskCostsTheCheckpoint(t *testing.T) {
	for peer, left := range map[string]int{"h1": 0, "h2": 1, "h3": 0} { // its primary, another peer, its copy
		w := newWorld(t, "db")
		w.take()
		w.change("db", func(cp *checkpoint.Checkpoint) { cp.Spec.Armed, cp.Status.Outcome.Served = false, true })
		fields, err := runtime.DefaultUnstructuredConverter.ToUnstructured(w.get("db"))
		w.must(nil, err)
		w.cache, w.full = cache.NewStore(cache.MetaNamespaceKeyFunc), []string{peer}
		w.must(nil, w.cache.Add(&unstructured.Unstructured{Object: fields}))
		s := &set{reconciler: w.reconciler, memory: w.memoryOf(key{})}
		s.first["room"] = time.Now().Add(-roomEvery)
		w.must(nil, s.expire(w.ctx))
		if all, err := w.Checkpoints.List(w.ctx, "db"); err != nil || len(all) != left {
			t.Errorf("%s is full, and %d are left: %v", peer, len(all), err)
		}
	}
}

func TestDeletionWaitsForTheRestore(t *testing.T) {
	w := newWorld(t, "db")
	w.take()
	w.must(w.Checkpoints.RequestRestore(w.ctx, w.refs(), ""))
	w.lead()
	w.lead() // the volumes have their orders
	w.alive = nil
	w.change("db", func(cp *checkpoint.Checkpoint) { cp.DeletionTimestamp = new(metav1.Now()) })
	w.settle()
	w.allAre(checkpoint.Restoring)
	if w.record("db-data").Restore.Name == "" {
		t.Fatal("there is no order")
	}
	w.memoryOf(w.key()).first["deletion "+string(w.get("db").UID)] = time.Now().Add(-2 * abandonAfter)
	w.settle()
	if _, err := w.Checkpoints.Restore(w.ctx, w.refs(), ""); !errors.Is(err, checkpoint.ErrGone) {
		t.Errorf("the Checkpoint is still there: %v", err)
	}
	if order := w.record("db-data").Restore; order != (lifecycle.Source{}) {
		t.Errorf("the order %v stays", order)
	}
}

func TestUpdateGoesOnWithoutSnapshots(t *testing.T) {
	t.Run("they fail", func(t *testing.T) {
		w := newWorld(t, "db", "shop")
		w.captureErr = errors.New("the disk is full")
		w.change("db", func(cp *checkpoint.Checkpoint) { cp.Spec.Take = true })
		w.settle()
		w.allAre(checkpoint.Skipped)
		if why := w.get("shop").Status.Message; why != "the disk is full" || w.captured != captures {
			t.Errorf("after %d captures it says %q", w.captured, why)
		}
		if _, err := w.Checkpoints.Restore(w.ctx, w.refs(), ""); !errors.Is(err, checkpoint.ErrGone) {
			t.Errorf("its restore ends with %v", err)
		}
	})
	t.Run("a quota refuses the VolumeSnapshots", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, "db")
			refuse := func(a clienttesting.Action) (bool, runtime.Object, error) {
				return true, nil, apierrors.NewForbidden(a.GetResource().GroupResource(), "", errors.New("exceeded quota"))
			}
			w.Snapshots.(*fakesnapshots.Clientset).PrependReactor("create", "*", refuse)
			if w.lead(); !strings.Contains(w.get("db").Status.Message, "exceeded quota") {
				t.Errorf("armed, it is %+v", w.get("db").Status)
			}
			w.change("db", func(cp *checkpoint.Checkpoint) { cp.Spec.Take = true })
			for range 20 {
				w.lead()
				time.Sleep(time.Second)
			}
			w.allAre(checkpoint.Skipped)
		})
	})
	t.Run("a peer stays away", func(t *testing.T) {
		w := newWorld(t, "db", "shop")
		w.alive = []string{"h1"}
		w.settle()
		if _, err := w.Checkpoints.Restore(w.ctx, w.refs(), ""); !errors.Is(err, checkpoint.ErrGone) {
			t.Errorf("its restore ends with %v", err)
		}
		if why := w.get("shop").Status.Message; !strings.Contains(why, "peer h2") {
			t.Errorf("armed, it says %q", why)
		}
		w.change("db", func(cp *checkpoint.Checkpoint) { cp.Spec.Take = true })
		w.settle()
		w.allAre(checkpoint.Taking)
		w.memoryOf(w.key()).taking.began = time.Now().Add(-takeTime)
		w.settle()
		w.allAre(checkpoint.Skipped)
		if why := w.get("db").Status.Message; !strings.Contains(why, "peer h2") {
			t.Errorf("skipped, it says %q", why)
		}
	})
}

// failing gives the Checkpoint of db a new version that has run on the claim data, beside a pod that serves with log.
func (w *world) failing() {
	w.change("db", func(cp *checkpoint.Checkpoint) {
		cp.Spec.Workloads = []checkpoint.Workload{{Kind: "StatefulSet", Name: "db", Revision: "v1"}}
	})
	w.pod("db", "till", "")
	w.changePod("till", func(pod *corev1.Pod) {
		pod.Spec.Volumes[0].PersistentVolumeClaim.ClaimName = "log"
		pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
	})
	w.take()
	w.changePod("db-0", func(pod *corev1.Pod) {
		pod.Status.ContainerStatuses = []corev1.ContainerStatus{{State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}}}
	})
	w.change("db", func(cp *checkpoint.Checkpoint) {
		cp.Spec.Restore = &checkpoint.Request{ID: "1", Unattended: checkpoint.IfUnserved}
	})
}

func (w *world) changePod(name string, change func(*corev1.Pod)) {
	pod, err := w.API.CoreV1().Pods("db").Get(w.ctx, name, metav1.GetOptions{})
	w.must(nil, err)
	change(pod)
	w.must(w.API.CoreV1().Pods("db").Update(w.ctx, pod, metav1.UpdateOptions{}))
}

// Wherever the leader dies, one group goes back unattended, and the other only on request. Each goes back once.
func TestGroupsGoBackOneByOne(t *testing.T) {
	for at, more := 1, true; more; at++ {
		w := newWorld(t, "db")
		w.failing()
		w.dieAt = w.writes + at
		w.settle()
		if w.allAre(checkpoint.Held); w.restored["db-data"] != 1 || w.restored["db-log"] != 0 || w.pods("db") != 1 {
			t.Fatalf("death at %d: %v went back, and %d pods run", at, w.restored, w.pods("db"))
		}
		w.must(nil, errors.Join(w.Checkpoints.Release(w.ctx, w.refs()), w.Checkpoints.Close(w.ctx, w.refs())))
		w.must(nil, w.API.CoreV1().Pods("db").Delete(w.ctx, "till", metav1.DeleteOptions{}))
		w.settle()
		w.pod("db", "db-0", "apps/v1")
		w.change("db", func(cp *checkpoint.Checkpoint) {
			cp.Spec.Restore = &checkpoint.Request{ID: "2", Claims: []string{"log"}, DataOnly: true, Release: true}
		})
		w.settle()
		w.unprotected()
		if w.allAre(checkpoint.Released); w.restored["db-data"] != 1 || w.restored["db-log"] != 1 || w.pods("db") != 1 {
			t.Fatalf("death at %d: %v went back, and %d pods run", at, w.restored, w.pods("db"))
		}
		more = w.dieAt == 0
	}
}

func TestPodBeginsToServeAfterTheRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "db")
		w.failing()
		w.changePod("db-0", func(pod *corev1.Pod) {
			pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue, LastTransitionTime: metav1.Now()}}
		})
		if w.settle(); !w.get("db").Asks() {
			t.Fatalf("the leader does not wait: %+v", w.get("db").Status.Restore)
		}
		time.Sleep(11 * time.Second)
		if w.settle(); !w.get("db").Status.Restore.Gone || len(w.restored) > 0 || w.pods("db") != 2 {
			t.Errorf("%v went back, and the answer is %+v", w.restored, w.get("db").Status.Restore)
		}
	})
}

func TestRestoreByHandIsNotOverwritten(t *testing.T) {
	w := newWorld(t, "db")
	w.failing()
	pv, err := w.API.CoreV1().PersistentVolumes().Get(w.ctx, "db-data", metav1.GetOptions{})
	w.must(nil, err)
	byHand := lifecycle.Promotion{Epoch: lifecycle.Epoch{Number: 2, Primary: "h1", Source: "kept"}}
	w.must(nil, volume.WriteRecord(pv, w.record("db-data").Promoted(byHand)))
	w.must(w.API.CoreV1().PersistentVolumes().Update(w.ctx, pv, metav1.UpdateOptions{}))
	if w.settle(); !strings.Contains(w.get("db").Status.Restore.Refused, "by hand") || len(w.restored) > 0 {
		t.Errorf("%v went back, and the answer is %+v", w.restored, w.get("db").Status.Restore)
	}
}
