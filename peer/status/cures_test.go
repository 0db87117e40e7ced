package status

import (
	"fmt"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"

	"github.com/rundigitalplatform/rookery/delivery"
)

func TestObjectsAndCures(t *testing.T) {
	updated := func(o *Objects, revision, reason string) *appsv1.Deployment {
		d := o.Deployments[0]
		d.Annotations = map[string]string{"deployment.kubernetes.io/revision": revision}
		d.Status.Conditions = []appsv1.DeploymentCondition{{Type: "Progressing", Status: "True", Reason: reason}}
		unready(o, time.Hour)
		return d
	}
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
		"an update of a Source": {func(o *Objects) {
			updated(o, "2", "ReplicaSetUpdated").Labels = map[string]string{delivery.SourceLabel: "site"}
		}, "Deployment shop/web"},
		"an update on a peer that is away": {func(o *Objects) {
			updated(o, "2", "ReplicaSetUpdated")
			o.Alive = func(peer string) bool { return peer != "a" }
		}, "Deployment shop/web"},
		"taken back": {func(o *Objects) {
			o.Deployments[0].Status.Conditions = []appsv1.DeploymentCondition{{
				Type: "Progressing", Status: "False", Reason: "ProgressDeadlineExceeded", Message: "Version 2 was taken back: it crashes",
			}}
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
