package status

import (
	"fmt"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/workloads"
	"github.com/rundigitalplatform/rookery/volume"
)

func TestObjectsAndCures(t *testing.T) {
	updated := func(o *Objects, revision, reason string) *appsv1.Deployment {
		d := o.Deployments[0]
		d.Annotations = map[string]string{"deployment.kubernetes.io/revision": revision}
		d.Status.Conditions = []appsv1.DeploymentCondition{{Type: "Progressing", Status: "True", Reason: reason}}
		unready(o, time.Hour)
		return d
	}
	// revised makes a workload of that kind of the Deployment. Its update is complete, and its revisions are so old.
	revised := func(o *Objects, kind string, ages ...time.Duration) {
		const meta = `metadata: {namespace: shop, name: web}`
		if o.Deployments, o.Services = nil, nil; kind == "StatefulSet" {
			o.StatefulSets = append(o.StatefulSets, parse[appsv1.StatefulSet](`{`+meta+`}`))
		} else {
			o.DaemonSets = append(o.DaemonSets, parse[appsv1.DaemonSet](`{`+meta+`, status: {desiredNumberScheduled: 1}}`))
		}
		owner := &unready(o, time.Hour).OwnerReferences[0]
		owner.Kind, owner.Name = kind, "web"
		o.Revisions = func(metav1.Object) (all []appsv1.ControllerRevision) {
			for i, age := range ages {
				all = append(all, appsv1.ControllerRevision{ObjectMeta: metav1.ObjectMeta{CreationTimestamp: ago(age)}, Revision: int64(i)})
			}
			return all
		}
	}
	const week = 7 * 24 * time.Hour
	for name, c := range map[string]struct {
		change func(*Objects)
		want   string // object, action, and the peer that it would be lost with
	}{
		"an update that does not get on": {func(o *Objects) { updated(o, "2", "ReplicaSetUpdated") }, "Deployment shop/web undo"},
		"the first version":              {func(o *Objects) { updated(o, "1", "ReplicaSetUpdated") }, "Deployment shop/web"},
		"a version that has worked":      {func(o *Objects) { updated(o, "2", "NewReplicaSetAvailable") }, "Deployment shop/web"},
		"ready between two crashes": {func(o *Objects) {
			updated(o, "2", "NewReplicaSetAvailable").Status.Conditions[0].LastUpdateTime = ago(time.Hour)
		}, "Deployment shop/web undo"},
		"a StatefulSet, updated lately": {func(o *Objects) { revised(o, "StatefulSet", week, time.Hour) }, "StatefulSet shop/web undo"},
		"a DaemonSet, updated lately":   {func(o *Objects) { revised(o, "DaemonSet", week, time.Hour) }, "DaemonSet shop/web undo"},
		"a new StatefulSet":             {func(o *Objects) { revised(o, "StatefulSet", time.Hour) }, "StatefulSet shop/web"},
		"a StatefulSet, undone lately":  {func(o *Objects) { revised(o, "StatefulSet", time.Hour, week) }, "StatefulSet shop/web"},
		"an update of a Source": {func(o *Objects) {
			updated(o, "2", "ReplicaSetUpdated").Labels = map[string]string{workloads.SourceLabel: "site"}
		}, "Deployment shop/web"},
		"a power cut after an update": {func(o *Objects) {
			updated(o, "2", "ReplicaSetUpdated")
			o.Pods[0].Status.ContainerStatuses = []corev1.ContainerStatus{*parse[corev1.ContainerStatus](`{name: web,
				state: {waiting: {reason: CrashLoopBackOff}}, lastState: {terminated: {reason: ContainerStatusUnknown}}}`)}
		}, "Deployment shop/web"},
		"an update on a peer that is away": {func(o *Objects) {
			updated(o, "2", "ReplicaSetUpdated")
			o.Alive = func(peer string) bool { return peer != "a" }
		}, "Deployment shop/web"},
		"drained away from its local volume": {func(o *Objects) {
			updated(o, "2", "ReplicaSetUpdated")
			claim := parse[corev1.PersistentVolumeClaim](`{metadata: {namespace: shop, name: data}}`)
			pv, err := volume.Provision(claim, volume.Classes()[1], "a", nil)
			if err != nil {
				t.Fatal(err)
			}
			o.Volumes, o.Nodes[0].Spec.Unschedulable, o.Pods[0].Spec.NodeName = append(o.Volumes, pv), true, ""
			o.Pods[0].Spec.Volumes = *parse[[]corev1.Volume](`[{persistentVolumeClaim: {claimName: data}}]`)
		}, "Deployment shop/web uncordon"},
		"an update whose volume is on a peer that is away": {func(o *Objects) {
			updated(o, "2", "ReplicaSetUpdated")
			claim := parse[corev1.PersistentVolumeClaim](`{metadata: {namespace: shop, name: data}}`)
			pv, err := volume.Provision(claim, volume.Classes()[0], "far", nil)
			if err != nil {
				t.Fatal(err)
			}
			o.Volumes, o.Alive = append(o.Volumes, pv), func(peer string) bool { return peer != "far" }
			o.Pods[0].Spec.Volumes = *parse[[]corev1.Volume](`[{persistentVolumeClaim: {claimName: data}}]`)
		}, "Deployment shop/web"},
		"taken back": {func(o *Objects) {
			o.Deployments[0].Status.Conditions = []appsv1.DeploymentCondition{{
				Type: "Progressing", Status: "False", Reason: "ProgressDeadlineExceeded", Message: "Version 2 was taken back: it crashes",
			}, {Type: "Stalled", Status: "True", Reason: "UpdateUndone", Message: "it crashes"}}
		}, "Deployment shop/web retry"},
		"a failed run": {func(o *Objects) { nightly(o, 9*time.Hour, "Failed") }, "CronJob shop/dump run"},
		"a failed Job": {func(o *Objects) {
			nightly(o, 9*time.Hour, "Failed")
			o.CronJobs, o.Jobs[0].OwnerReferences = nil, nil
		}, "Job shop/dump-0 delete"},
		"pinned": {func(o *Objects) { o.Pods[0].Spec.NodeSelector = map[string]string{"host": "a"} }, "Deployment shop/web a"},
	} {
		o := site()
		c.change(o)
		var got []string
		for _, p := range o.Problems() {
			text := fmt.Sprintf("%s %s/%s %s %s", p.Object.Kind, p.Object.Namespace, p.Object.Name, p.Cure.Action, p.LostWith)
			got = append(got, strings.Join(strings.Fields(text), " "))
		}
		if strings.Join(got, "; ") != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

func TestAPodThatWaitsForItsFilesSaysWhereTheyAre(t *testing.T) {
	for home, want := range map[string]bool{"a": false, "b": true, "removed": true} {
		o := site()
		unready(o, time.Hour).Spec.Volumes = *parse[[]corev1.Volume](`[{persistentVolumeClaim: {claimName: data}}]`)
		claim := parse[corev1.PersistentVolumeClaim](`{metadata: {namespace: shop, name: data}}`)
		pv, err := volume.Provision(claim, volume.Classes()[0], home, nil)
		if err != nil {
			t.Fatal(err)
		}
		o.Volumes, o.Alive = append(o.Volumes, pv), func(peer string) bool { return peer != "b" }
		said := fmt.Sprint(o.Problems())
		if strings.Contains(said, "the files of its claim data are on "+home+", which does not answer") != want {
			t.Errorf("on %s: %s", home, said)
		}
	}
}
