package undo

import (
	"fmt"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	dynamicfake "k8s.io/client-go/dynamic/fake"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"

	"github.com/rundigitalplatform/rookery/control/checkpoint"
	"github.com/rundigitalplatform/rookery/control/rollout"
)

// threeVersions is a Deployment at revision 3. Revision N has the image vN, and N as its change cause.
func threeVersions() (*appsv1.Deployment, []*appsv1.ReplicaSet) {
	d := &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Name: "web", UID: "1", Annotations: map[string]string{changeCause: "3"}}}
	d.Spec.Selector = &metav1.LabelSelector{MatchLabels: map[string]string{"app": "web"}}
	var sets []*appsv1.ReplicaSet
	for _, n := range []string{"1", "2", "3"} {
		set := &appsv1.ReplicaSet{ObjectMeta: metav1.ObjectMeta{
			Name: n, Labels: map[string]string{"app": "web", "pod-template-hash": n},
			Annotations:     map[string]string{"deployment.kubernetes.io/revision": n, changeCause: n},
			OwnerReferences: []metav1.OwnerReference{{UID: d.UID, Controller: new(true)}},
		}}
		set.Spec.Template.Spec.Containers = []corev1.Container{{Image: "v" + n}}
		d.Spec.Template, sets = set.Spec.Template, append(sets, set)
	}
	return d, sets
}

func TestVersion(t *testing.T) {
	type sets = []*appsv1.ReplicaSet
	canary := func(d *appsv1.Deployment, s sets) {
		d.Annotations[rollout.UpdateAnnotation] = "canary 10%"
		rollout.Write(s[2], &rollout.Mark{Stable: "1", Weight: 10}, rollout.TrafficNew)
	}
	for name, c := range map[string]struct {
		change func(*appsv1.Deployment, sets)
		number int64
		dryRun bool
		want   string // image, change cause, Compose services and the new version's share afterwards; or a part of the error
	}{
		"the one before":        {want: "v2 2"},
		"by number":             {number: 1, want: "v1 1"},
		"a dry run":             {dryRun: true, want: "v3 3"},
		"the present one":       {number: 3, want: "has revision 3 already"},
		"one that is not":       {number: 7, want: "has no revision 7"},
		"a canary":              {change: canary, want: "v1 1 0%"},
		"a canary, by number":   {change: canary, number: 1, want: "v1 1 0%"},
		"a dry run of a canary": {change: canary, dryRun: true, want: "v3 3 10%"},
		"paused":                {change: func(d *appsv1.Deployment, _ sets) { d.Spec.Paused = true }, want: "resume it first"},
		"of a Compose project": {change: func(d *appsv1.Deployment, s sets) {
			d.Annotations[composeServices], s[1].Annotations[composeServices] = " web,vpn", " web"
		}, want: "v2 2 web"},
		"its ConfigMap is gone": {change: func(_ *appsv1.Deployment, s sets) {
			gone := &corev1.ConfigMapEnvSource{LocalObjectReference: corev1.LocalObjectReference{Name: "old"}}
			s[1].Spec.Template.Spec.Containers[0].EnvFrom = []corev1.EnvFromSource{{ConfigMapRef: gone}}
		}, want: "needs configmap/old, which is gone"},
	} {
		d, sets := threeVersions()
		if c.change != nil {
			c.change(d, sets)
		}
		api := fake.NewSimpleClientset(d, sets[0], sets[1], sets[2])
		api.PrependReactor("patch", "*", func(a clienttesting.Action) (bool, runtime.Object, error) {
			return len(a.(clienttesting.PatchActionImpl).PatchOptions.DryRun) > 0, d, nil
		})
		client := Client{api, checkpoint.ClientOf(api, dynamicfake.NewSimpleDynamicClient(runtime.NewScheme()))}
		w := checkpoint.Workload{Kind: "Deployment", Name: "web"}
		if _, err := client.Version(t.Context(), w, c.number, c.dryRun); err != nil {
			if !strings.Contains(err.Error(), c.want) {
				t.Errorf("%s: %v, want %q", name, err, c.want)
			}
			continue
		}
		h, err := client.Checkpoints.History(t.Context(), w)
		if err != nil {
			t.Fatal(err)
		}
		has := h.Object.GetAnnotations()
		if has[rollout.UpdateAnnotation] != d.Annotations[rollout.UpdateAnnotation] {
			t.Errorf("%s: the strategy has become %q", name, has[rollout.UpdateAnnotation])
		}
		got := h.Template.Spec.Containers[0].Image + " " + has[changeCause] + has[composeServices]
		if m := rollout.MarkOf(h.Versions[0].Set); m != nil {
			got += fmt.Sprintf(" %d%%", m.Weight)
		}
		if got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

func TestAPlanNamesOtherClaims(t *testing.T) {
	mounting := func(claims string) *corev1.PodTemplateSpec {
		template := &corev1.PodTemplateSpec{}
		for _, name := range strings.Fields(claims) {
			source := corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: name}}
			template.Spec.Volumes = append(template.Spec.Volumes, corev1.Volume{VolumeSource: source})
		}
		return template
	}
	for _, c := range []struct{ now, then, want string }{
		{"data", "data", ""},
		{"data cache", "data", ""},
		{"restored cache", "data cache", "Deployment web gets other data: it mounts claim data again, in the place of restored"},
	} {
		plan, err := Client{}.plan(t.Context(), []checkpoint.Step{{
			Workload: checkpoint.Workload{Kind: "Deployment", Name: "web"}, To: &checkpoint.Version{Template: *mounting(c.then)},
			History: checkpoint.History{Object: &appsv1.Deployment{}, Template: mounting(c.now)},
		}}, time.Time{})
		if got := strings.Join(plan.Notes, "; "); err != nil || got != c.want {
			t.Errorf("%+v: %q (%v)", c, got, err)
		}
	}
}
