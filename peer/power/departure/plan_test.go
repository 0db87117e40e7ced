package departure

import (
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/yaml"

	"github.com/rundigitalplatform/rookery/volume"
)

func testNode(name string) *v1.Node {
	return &v1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}, Status: v1.NodeStatus{
		Allocatable: v1.ResourceList{v1.ResourcePods: resource.MustParse("10"), v1.ResourceCPU: resource.MustParse("1")},
		Conditions:  []v1.NodeCondition{{Type: v1.NodeReady, Status: v1.ConditionTrue}},
	}}
}

// testPod reads "KIND SPEC": a Ready pod on node a, of a controller whose UID is its kind; "-" is none.
func testPod(t *testing.T, name, text string) *v1.Pod {
	t.Helper()
	kind, spec, _ := strings.Cut(text, " ")
	pod := &v1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "n", Name: name, UID: types.UID(name)}}
	if err := yaml.UnmarshalStrict([]byte("{"+spec+"}"), &pod.Spec); err != nil {
		t.Fatal(err)
	}
	if kind != "-" {
		pod.OwnerReferences = []metav1.OwnerReference{{Kind: kind, Name: "owner", UID: types.UID(kind), Controller: ptr.To(true)}}
	}
	pod.Spec.NodeName, pod.Status.Conditions = "a", []v1.PodCondition{{Type: v1.PodReady, Status: v1.ConditionTrue}}
	return pod
}

// testView has the claims "copied" and "waits" with a copy in sync on b, "outdated" with none, and "local".
func testView(t *testing.T, others string) view {
	claims, volumes := cache.NewIndexer(cache.MetaNamespaceKeyFunc, nil), cache.NewIndexer(cache.MetaNamespaceKeyFunc, nil)
	for name, inSync := range map[string]string{"copied": `"b"`, "waits": `"b"`, "outdated": "", "local": ""} {
		claim := &v1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "n", Name: name}}
		claim.Spec.VolumeName = name
		pv := &v1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: map[string]string{
			volume.MadeAnnotation: "true", volume.HomeAnnotation: "a", volume.CopiesAnnotation: "b",
			volume.StateAnnotation: `{"history": [{"number": 1, "primary": "a"}], "inSync": [` + inSync + `]}`,
		}}}
		pv.Spec.CSI = &v1.CSIPersistentVolumeSource{Driver: volume.Driver, VolumeHandle: name}
		if name != "local" {
			pv.Spec.CSI.VolumeAttributes = map[string]string{"kind": volume.KindReplicated}
		}
		if name == "waits" {
			claim.Annotations = map[string]string{volume.FailoverAnnotation: volume.FailoverWait}
		}
		if claims.Add(claim) != nil || volumes.Add(pv) != nil {
			t.Fatal("an object has no name")
		}
	}
	v := view{
		self: "a", surging: map[types.UID]bool{"ReplicaSet": true},
		claims: corelisters.NewPersistentVolumeClaimLister(claims), volumes: corelisters.NewPersistentVolumeLister(volumes),
	}
	for _, name := range strings.Fields(others) {
		v.nodes = append(v.nodes, testNode(name))
	}
	return v
}

func TestPlan(t *testing.T) {
	claim := func(name string) string {
		return " volumes: [{name: v, persistentVolumeClaim: {claimName: " + name + "}}]"
	}
	const large = " containers: [{name: c, resources: {requests: {cpu: 600m}}}]"
	const tolerates = " tolerations: [{key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: "
	for _, tt := range []struct{ why, others, pods, want string }{
		{"a Deployment's", "b", "ReplicaSet" + tolerates + "5}]", "serves"},
		{"a StatefulSet's and a Job's", "b", "StatefulSet; Job", "goes; goes"},
		{"the only machine", "", "ReplicaSet", "no other machine is Ready"},
		{"nobody makes it again", "b", "-", "no controller"},
		{"a DaemonSet's", "b", "DaemonSet", "belongs to this machine"},
		{"meant to sit out a reboot", "b", "ReplicaSet" + tolerates + "600}]; ReplicaSet tolerations: [{operator: Exists}]", "tolerates; tolerates"},
		{"pinned", "b", "ReplicaSet nodeSelector: {here: a}", "b does not match"},
		{"room for one", "b", "ReplicaSet" + large + "; ReplicaSet" + large, "serves; too little cpu"},
		{"the more important one has it", "b", "Job" + large + "; ReplicaSet priority: 1," + large, "serves; too little cpu"},
		{"room for both", "b c", "ReplicaSet" + large + "; ReplicaSet" + large, "serves; serves"},
		{"one writer", "b c", "ReplicaSet" + claim("copied"), "goes"},
		{"its copy's machine is away", "c", "StatefulSet" + claim("copied"), "c has no copy"},
		{"an outdated copy", "b", "StatefulSet" + claim("outdated"), "b has no copy"},
		{"a local volume", "b", "StatefulSet" + claim("local"), "b does not have the data"},
		{"told to wait", "b", "StatefulSet" + claim("waits"), "annotated to wait"},
		{"a shared volume", "b", "ReplicaSet" + claim("copied") + "; -" + claim("copied"), "shares a volume; no controller"},
	} {
		t.Run(tt.why, func(t *testing.T) {
			v, want := testView(t, tt.others), strings.Split(tt.want, "; ")
			for i, text := range strings.Split(tt.pods, "; ") {
				v.pods = append(v.pods, testPod(t, string(rune('p'+i)), text))
			}
			fates := plan(v)
			if len(fates) != len(want) {
				t.Fatalf("%d fates", len(fates))
			}
			for i, f := range fates {
				got := map[bool]string{false: "goes", true: "serves"}[f.serves]
				if f.stays != nil {
					got = f.stays.Error()
				}
				if !strings.Contains(got, want[i]) {
					t.Errorf("%s: %s, want %s", f.pod.Name, got, want[i])
				}
			}
		})
	}
}

func TestSurges(t *testing.T) {
	for text, want := range map[string]bool{
		"type: Recreate": false, "rollingUpdate: {maxSurge: 0}": false, "rollingUpdate: {maxSurge: 0%}": false,
		"type: RollingUpdate": true, "rollingUpdate: {maxSurge: 1%}": true,
	} {
		var strategy appsv1.DeploymentStrategy
		if err := yaml.Unmarshal([]byte(text), &strategy); err != nil || surges(strategy) != want {
			t.Errorf("%s: want %t (%v)", text, want, err)
		}
	}
}
