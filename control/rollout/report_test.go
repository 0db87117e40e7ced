package rollout

import (
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/kubernetes/pkg/controller/deployment/util"
)

func TestConditionsAreReadByTheirReasons(t *testing.T) {
	for reason, m := range map[string]*Mark{
		reasonStep:    {Stable: "a"},
		reasonUndone:  {Stable: "a", Undone: "no"},
		reasonAborted: {Stable: "a", Undone: "no", Aborted: true},
	} {
		d := deployment("b", 2, "canary 5% 1h")
		way, err := ParseWay(d.Annotations)
		if err != nil {
			t.Fatal(err)
		}
		d.Status = Report(d, []*appsv1.ReplicaSet{replicaSet("a", 2, nil, ""), replicaSet("b", 1, m, "")}, way, d.Status)
		all := d.Status.Conditions
		for i := range all {
			all[i].Message = "reworded"
		}
		if all[len(all)-1].Reason != reason || (TakenBack(d.Status) != "") != (m.Undone != "") {
			t.Errorf("%s: %+v", reason, all)
		}
		late := appsv1.DeploymentCondition{Type: appsv1.DeploymentProgressing, Reason: util.TimedOutReason}
		if d.Status = Report(d, nil, Way{}, appsv1.DeploymentStatus{Conditions: []appsv1.DeploymentCondition{late}}); timedOut(d) {
			t.Errorf("%s counts towards the progress deadline", reason)
		}
	}
}
