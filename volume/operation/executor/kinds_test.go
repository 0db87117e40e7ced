package executor_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	snapshotv1 "github.com/kubernetes-csi/external-snapshotter/client/v8/apis/volumesnapshot/v1"
	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/record"

	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/control/checkpoint/reconcile"
	"github.com/rundigitalplatform/rookery/control/drain"
	"github.com/rundigitalplatform/rookery/control/rebalance"
	"github.com/rundigitalplatform/rookery/control/rebalance/driver"
	"github.com/rundigitalplatform/rookery/control/rebalance/request"
	"github.com/rundigitalplatform/rookery/volume"
	"github.com/rundigitalplatform/rookery/volume/inventory"
	"github.com/rundigitalplatform/rookery/volume/operation"
	"github.com/rundigitalplatform/rookery/volume/operation/claims"
	"github.com/rundigitalplatform/rookery/volume/operation/executor"
	"github.com/rundigitalplatform/rookery/volume/operation/move"
	"github.com/rundigitalplatform/rookery/volume/operation/promote"
	"github.com/rundigitalplatform/rookery/volume/operation/rewind"
	"github.com/rundigitalplatform/rookery/volume/operation/runner"
)

// submitters ask for each kind of operation as its route or its controller does. name tells two of a kind apart.
var submitters = map[string]func(w *world, name string) error{
	"move": func(w *world, _ string) error {
		return w.submit(operation.MoveSpec{Namespace: "shop", Claim: "db", To: w.elsewhere()}.Operation(nil, nil))
	},
	"promote": func(w *world, _ string) error {
		plan := promote.Plan{Chosen: []inventory.Copy{{Peer: w.elsewhere()}}}
		plan.Peer, plan.Volumes = w.record().Primary(), []inventory.PromotedVolume{{Name: "pv", Claim: claim}}
		op := operation.New(operation.Promote, "promote", plan, claim)
		op.Urgent = true
		return w.submit(op)
	},
	"restore": func(w *world, name string) error {
		data := inventory.Kept{ID: name, Claim: claim, Name: name, Snapshot: "old", Peers: peers}
		plan, err := restorer(w.api).PlanKept(w.Context(), []inventory.Kept{data}, "", "")
		op := operation.New(operation.Restore, "restore", plan, claim)
		if err := cmp.Or(w.store.Conflict(op), err); err != nil {
			return err
		}
		return w.submit(op)
	},
	"undo":           func(w *world, name string) error { return w.undo(name, false) },
	"automatic undo": func(w *world, name string) error { return w.undo(name, true) },
	"drain": func(w *world, _ string) error {
		node := w.record().Primary()
		must(0, drain.Submit(w.Context(), w.api, node, drain.Request{Since: metav1.Now(), Pods: []types.UID{w.pod().UID}}))
		asked, _ := drain.Recorded(w.node(node))
		return w.store.Begin(w.Context(), operation.For(operation.Drain, "drain", operation.Request{Name: node, ID: asked.ID()}))
	},
	"rebalance": func(w *world, name string) error {
		if w.rebalancing() != nil || !runs(w.pod()) { // no plan has a pod that is not Ready
			return request.ErrBusy
		}
		state := rebalance.State{Request: &rebalance.Request{ID: name}, Active: &rebalance.Active{Asked: true, Move: rebalance.Move{
			Namespace: "shop", Pod: "db-0", UID: w.pod().UID, Owner: w.set.UID, From: w.record().Primary(), To: w.elsewhere(),
			Stops: "it has a volume", Volumes: []string{"pv"},
		}}}
		must(0, w.objects.Add(state.In(nil)))
		return w.store.Begin(w.Context(), operation.For(operation.Rebalance, name, operation.Request{ID: name}))
	},
	"pool move": func(w *world, _ string) error { return w.inline(operation.PoolMove) },
	"import":    func(w *world, _ string) error { return w.inline(operation.Import) },
	"folder":    func(w *world, _ string) error { return w.inline(operation.Folder) },
}

func (w *world) submit(op operation.Operation) error {
	_, err := w.store.Submit(w.Context(), &user.DefaultInfo{Name: "root"}, op)
	return err
}

// elsewhere is a peer that neither has the volume nor is its target.
func (w *world) elsewhere() string {
	r := w.record()
	return peers[slices.IndexFunc(peers, func(peer string) bool { return peer != r.Primary() && peer != r.Target })]
}

func restorer(api kubernetes.Interface) rewind.Restorer {
	return rewind.Restorer{Volumes: rewind.Volumes{API: api, Alive: func(string) bool { return true }, Peers: stores{}}, Keeper: stores{}}
}

// undo locks the claim, and makes a Checkpoint whose restore is accepted.
func (w *world) undo(name string, urgent bool) error {
	op := operation.For(operation.Undo, "undo", operation.Request{Namespace: "shop", Name: name, ID: name}, claim)
	if op.Urgent, op.Irrevocable = urgent, "no"; w.store.Conflict(op) != nil {
		return w.store.Begin(w.Context(), op)
	}
	named := metav1.ObjectMeta{Namespace: "shop", Name: name}
	content := &snapshotv1.VolumeSnapshotContent{ObjectMeta: metav1.ObjectMeta{
		Name: volume.ContentPrefix + name, Annotations: map[string]string{volume.HomeAnnotation: "h1", volume.FromAnnotation: "old"},
	}}
	content.Spec.Driver, content.Spec.Source.VolumeHandle = volume.Driver, new("pv/old")
	must(0, errors.Join(w.snapshots.Tracker().Add(content), w.snapshots.Tracker().Add(&snapshotv1.VolumeSnapshot{
		ObjectMeta: named, Status: &snapshotv1.VolumeSnapshotStatus{ReadyToUse: new(true), BoundVolumeSnapshotContentName: &content.Name},
	})))
	must(checkpoint.ClientOf(w.api, w.custom).Create(w.Context(), &checkpoint.Checkpoint{
		ObjectMeta: named, Spec: checkpoint.Spec{Claims: []string{"db"}, Restore: &checkpoint.Request{ID: name, Release: true}},
		Status: checkpoint.Status{Phase: checkpoint.Restoring, Restore: &checkpoint.Answer{ID: name},
			Volumes: []checkpoint.Volume{{Claim: "db", Name: "pv", Snapshot: name, ID: "old", Epoch: w.record().Epoch().Number}}},
	}))
	return w.store.Begin(w.Context(), op)
}

// inline stands in for the work on a disk, which its own package tests. The lock and the order of the steps are real.
func (w *world) inline(kind operation.Kind) error {
	work := func(ctx context.Context, _ *executor.Run) error { return claims.Pause(ctx, 2*pace) }
	gate := func(closed bool) { w.mu.Lock(); w.gated = closed; w.mu.Unlock() }
	plan := executor.Plan{API: w.api, Commit: work}
	if kind == operation.PoolMove {
		plan.CopyAhead = work
		plan.StopPods = func(ctx context.Context, run *executor.Run) error {
			if gate(true); !runs(w.pod()) {
				return nil
			}
			return cmp.Or(run.Evict(ctx, w.pod()), executor.ErrPending)
		}
		plan.Release = func(_ context.Context, _ *executor.Run, failure error) error { gate(false); return failure }
	}
	return w.store.Do(w.Context(), quiet, operation.New(kind, string(kind), nil, claim), plan)
}

func (w *world) rebalancing() *v1.ConfigMap {
	stored, _ := w.objects.Get(v1.SchemeGroupVersion.WithResource("configmaps"), rebalance.StateNamespace, rebalance.StateName)
	state, _ := stored.(*v1.ConfigMap)
	return state
}

// plan is the real one of an operation that the leader runs.
func (w *world) plan(run *runner.Run) executor.Plan {
	api := w.client(run)
	switch run.Operation.Kind {
	case operation.Move:
		return (&move.Move{API: api, Namespace: "shop", Claim: "db", To: spec[operation.MoveSpec](run).To}).Steps()
	case operation.Promote:
		return promote.Promoter{API: api}.Steps(spec[promote.Plan](run))
	case operation.Restore:
		return restorer(api).Steps(spec[rewind.Plan](run))
	case operation.Undo:
		return reconcile.Undo(reconcile.Config{
			Checkpoints: checkpoint.ClientOf(api, w.custom), API: api, Snapshots: w.snapshots, Peers: stores{},
			Alive: func() []string { return peers }, Events: &record.FakeRecorder{}, Log: quiet,
		}, spec[operation.Request](run))
	case operation.Drain:
		return drain.Steps(api, spec[operation.Request](run), func(context.Context) (drain.State, error) {
			return drain.State{
				Nodes: []v1.Node{*w.node("h1"), *w.node("h2"), *w.node("h3")}, Pods: []v1.Pod{*w.pod()}, Volumes: []v1.PersistentVolume{*w.pv()},
			}, nil
		})
	}
	return (&driver.Driver{
		Leader: rebalance.NewLeader(0), Writer: api, Stored: w.rebalancing, Timer: time.NewTimer(time.Hour),
		Events: &record.FakeRecorder{}, Log: quiet, Facts: func() rebalance.Facts {
			return rebalance.Facts{
				Nodes: []*v1.Node{w.node("h1"), w.node("h2"), w.node("h3")}, Pods: []*v1.Pod{w.pod()},
				Volumes: []*v1.PersistentVolume{w.pv()}, StatefulSets: []*appsv1.StatefulSet{w.set},
			}
		},
	}).Plan(spec[operation.Request](run))
}

func spec[T any](run *runner.Run) (value T) {
	must(0, json.Unmarshal(run.Operation.Spec, &value))
	return value
}
