package checkpoint

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// podsWith reads pods as podOf does, separated by commas. After a colon come its claims, ">NAME" for a link, and
// "probed", "succeeded" or the state of its health check.
func podsWith(t *testing.T, texts string) (pods []*corev1.Pod) {
	for text := range strings.FieldsFuncSeq(texts, func(r rune) bool { return r == ',' }) {
		text, more, _ := strings.Cut(text, ":")
		pod := podOf(t, text)
		pod.Spec.Volumes = nil
		for word := range strings.FieldsSeq(more) {
			switch {
			case word == "probed":
				pod.Spec.Containers = []corev1.Container{{Name: "c", ReadinessProbe: &corev1.Probe{}}}
			case word == "Starting" || word == "Unhealthy":
				pod.Spec.Containers, pod.Status.ContainerStatuses[0].Name = []corev1.Container{{Name: "c"}}, "c"
				pod.Status.Conditions = append(pod.Status.Conditions, corev1.PodCondition{Type: podoptions.StateCondition("c"), Reason: word})
			case word == "succeeded":
				pod.Status.Phase = corev1.PodSucceeded
			case word[0] == '>':
				pod.Annotations = map[string]string{LinkAnnotation: word[1:]}
			default:
				claim := &corev1.PersistentVolumeClaimVolumeSource{ClaimName: word}
				pod.Spec.Volumes = append(pod.Spec.Volumes, corev1.Volume{VolumeSource: corev1.VolumeSource{PersistentVolumeClaim: claim}})
			}
		}
		pods = append(pods, pod)
	}
	return pods
}

func TestWhatGoesBackUnattended(t *testing.T) {
	const fails, db = "web v2 unready@0 0-1", "db v1 ready@0 0-: a"
	for _, tt := range []struct {
		name, before, now string
		// The claims by each policy. "?": the decision waits.
		unserved, failed string
	}{
		{"a stateless neighbour fails", db, db + "," + fails, "", ""},
		{"a neighbour with a volume fails", db, db + "," + fails + ": b", "b", "b"},
		{"it has never passed its probe", db, db + "," + fails + ": b probed", "b", "b"},
		{"a neighbour succeeds", "", "db v2 ready@1 0-: a," + fails + ": b c", "b c", "b c"},
		{"two fail", "", "db v2 unready@0 0-1: a," + fails + ": b", "a b", "a b"},
		{"a neighbour has just passed its probe", "", "db v2 ready@29 28-: a probed," + fails, "", ""},
		{"a neighbour has just started", "", "db v2 ready@29 29-: a," + fails, "?", "?"},
		{"its health check has no result yet", "", "db v2 unready@0 0-: a Starting," + fails + ": b", "b?", "b?"},
		{"its health check may be wrong", "", "db v2 unready@0 0-: a Unhealthy", "", ""},
		{"a neighbour's Job has succeeded", "", "migrate job unready@5 0-5: a succeeded," + fails, "", ""},
		{"it has never started", "", "web v2: b", "", ""},
		{"one volume of the group is shared", db, db + "," + fails + ": a b", "", "a b"},
		{"the old version served for a moment", "web v1 ready@0 0-: b", fails + ": b", "", "b"},
		{"a CronJob has run", "", "nightly job unready@9 5-9: b succeeded," + fails + ": b", "", ""},
		{"a linked database", db, db + "," + fails + ": b >db probed", "a b", "a b"},
		{"the linking application has served", db, db + ", web v2 ready@1 0-: >db, added v1 unready@0 0-1", "", ""},
		{"its old version serves", db, db + ", web v1 ready@0 0-," + fails + ": >db", "", "a"},
		{"another client of the database serves", db, db + ", other v1 ready@0 0-: >db," + fails + ": >db", "", ""},
		{"a linked migration fails", db, db + ", migrate job unready@5 0-5: >db", "a", "a"},
		{"a linked migration succeeds", db, db + ", migrate job unready@5 0-5: >db succeeded," + fails, "", ""},
		{"the database fails under its client", "", "db v2 unready@0 0-1: a, web v1 ready@0 0-: b >db", "a", "a"},
	} {
		cp := takenCheckpoint()
		cp.Status.Volumes = []Volume{{Claim: "a"}, {Claim: "b"}, {Claim: "c"}}
		cp.Status.Outcome = cp.Baseline(podsWith(t, tt.before))
		cp.Status.Outcome, _ = cp.Observe(podsWith(t, tt.now), second(30).Time)
		for policy, want := range map[Policy]string{IfUnserved: tt.unserved, IfFailed: tt.failed} {
			s := cp.Select(Request{Unattended: policy})
			got := strings.Join(s.Claims, " ")
			if s.Probation {
				got += "?"
			}
			if got != want {
				t.Errorf("%s, policy %s: %q, want %q", tt.name, policy, got, want)
			}
		}
		if cp.Status.Outcome.Tracked = false; len(cp.Select(Request{Unattended: IfFailed}).Claims) > 0 {
			t.Errorf("%s: data goes back although an earlier version has watched the pods", tt.name)
		}
	}
}
