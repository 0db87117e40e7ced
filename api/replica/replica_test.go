package replica

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/podoptions"
)

// podsOf makes pods, the oldest first, from words NAME:OWNER:NUMBER[:STATE].
func podsOf(words string) (all []*v1.Pod) {
	for i, word := range strings.Fields(words) {
		parts := append(strings.Split(word, ":"), "")
		pod := &v1.Pod{ObjectMeta: metav1.ObjectMeta{
			Name: parts[0], CreationTimestamp: metav1.NewTime(time.Unix(int64(i), 0)),
			OwnerReferences: []metav1.OwnerReference{{UID: types.UID(parts[1]), Controller: new(true)}},
			Annotations:     map[string]string{NumberAnnotation: parts[2]},
		}}
		switch parts[3] {
		case "failed":
			pod.Status.Phase = v1.PodFailed
		case "deleted":
			pod.DeletionTimestamp = new(metav1.Now())
		}
		all = append(all, pod)
	}
	return all
}

func TestOf(t *testing.T) {
	for name, row := range map[string]struct{ pods, want string }{
		"a gap stays":                 {"a:x:3 b:x:1", "b=1 a=3"},
		"old pods go by age":          {"a:x: b:x: c:x:1", "c=1 a=2 b=3"},
		"nonsense is no number":       {"a:x:-4 b:x:two", "a=1 b=2"},
		"an update that starts first": {"a:x:1 b:y:1", "b=1 a=1-outgoing"},
		"its old pod terminates":      {"a:x:1:deleted b:y:1", "b=1 a=1-outgoing"},
		"a failover":                  {"a:x:1:deleted b:x:1", "b=1"},
		"an eviction":                 {"a:x:2:failed b:x:2", "b=2"},
		"no successor yet":            {"a:x:2:deleted", "a=2"},
	} {
		var got []string
		for _, r := range Of(podsOf(row.pods)) {
			got = append(got, fmt.Sprint(r.Pod.Name, "=", r.Number, map[bool]string{true: "-outgoing"}[r.Outgoing]))
		}
		if strings.Join(got, " ") != row.want {
			t.Errorf("%s: got %v, want %s", name, got, row.want)
		}
	}
}

func TestAnIDLastsUntilTheTemplateChanges(t *testing.T) {
	id := func(pod string) string { return Of(podsOf(pod))[0].ID("app") }
	if id("a:x:1") != id("successor:x:1") || id("a:x:1") == id("a:x:2") || id("a:x:1") == id("a:y:1") {
		t.Error("an ID has to go by the controller and the number, and by nothing else")
	}
}

func TestBecome(t *testing.T) {
	workload := &metav1.ObjectMeta{
		Name: "web", Labels: map[string]string{HaltedLabel("app", 2): "stop", HaltedLabel("app", 1): "start"},
		Annotations: map[string]string{FirstAnnotation: "cache"},
	}
	for number, want := range map[int]string{1: "web  false", 2: "web-2 stop true", 3: "web-3  true"} {
		pod := &v1.Pod{Spec: v1.PodSpec{Hostname: "web", Containers: []v1.Container{{Name: "app"}}, Volumes: []v1.Volume{{Name: "cache"}}}}
		if err := Become(pod, workload, number); err != nil {
			t.Fatal(err)
		}
		got := fmt.Sprintf("%s %s %t", pod.Spec.Hostname, podoptions.OrderOf(pod, "app").Verb, pod.Spec.Volumes[0].EmptyDir != nil)
		if got != want || Number(pod) != number {
			t.Errorf("replica %d is %q with the number %d, want %q", number, got, Number(pod), want)
		}
	}
}

func TestAReplicaGetsItsOwnClaimsAndItsSuccessorToo(t *testing.T) {
	workload := &metav1.ObjectMeta{Annotations: map[string]string{
		ClaimsAnnotation: "data=data foreign=other/data host=data absent=data", InitAnnotation: "once",
	}}
	empty := v1.VolumeSource{EmptyDir: &v1.EmptyDirVolumeSource{}}
	template := &v1.Pod{
		ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{podoptions.Annotation: `{"containers":{"once":{}}}`}},
		Spec: v1.PodSpec{InitContainers: []v1.Container{{Name: "once"}, {Name: "each"}}, Volumes: []v1.Volume{
			{Name: "data", VolumeSource: empty}, {Name: "foreign", VolumeSource: empty},
			{Name: "host", VolumeSource: v1.VolumeSource{HostPath: &v1.HostPathVolumeSource{}}},
		}},
	}
	for number, want := range map[int]string{1: "[data] 2 true", 2: "[data-2] 1 false", 3: "[] 1 false"} {
		pod, next := template.DeepCopy(), template.DeepCopy()
		exists := func(claim string) (bool, error) { return claim != "data-3", nil }
		if err := errors.Join(Become(pod, workload, number), MountClaims(pod, workload, exists)); err != nil {
			t.Fatal(err)
		}
		got := fmt.Sprint(claimref.All(pod, ""), len(pod.Spec.InitContainers), strings.Contains(pod.Annotations[podoptions.Annotation], "once"))
		if Succeed(next, pod); got != want || !reflect.DeepEqual(next, pod) || FollowsFirst(pod) != (number > 1) {
			t.Errorf("replica %d has %s, want %s; its successor is %v", number, got, want, next)
		}
	}
}
