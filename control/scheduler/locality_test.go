package scheduler

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"

	"github.com/rundigitalplatform/rookery/volume"
)

// site is the real scheduler over an API in memory. It has the nodes h1, h2 and h3, with room for three pods each, and
// the claim shop/data, whose volume is on h1 with a copy on h2.
type site struct {
	*testing.T
	client *fake.Clientset
	bound  chan *corev1.Binding // the API never learns of them: pods stay assumed
}

func newSite(t *testing.T, target string, pods ...string) *site {
	class := volume.Classes()[0]
	claim := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "data", UID: "u"}}
	pv, err := volume.Provision(claim, class, "h1", nil)
	if err != nil {
		t.Fatal(err)
	}
	pv.Annotations[volume.CopiesAnnotation], pv.Annotations[volume.TargetAnnotation] = "h2", target
	claim.Spec.VolumeName, claim.Annotations = pv.Name, map[string]string{"pv.kubernetes.io/bind-completed": "yes"}
	objects := []runtime.Object{class, claim, pv}
	for _, name := range []string{"h1", "h2", "h3"} {
		node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}}
		node.Status.Allocatable = corev1.ResourceList{corev1.ResourcePods: resource.MustParse("3")}
		objects = append(objects, node)
	}
	for _, text := range pods {
		pod := podOf(text)
		pod.UID, pod.Spec.SchedulerName = types.UID(pod.Name), corev1.DefaultSchedulerName
		objects = append(objects, pod)
	}
	s := &site{T: t, client: fake.NewClientset(objects...), bound: make(chan *corev1.Binding, len(pods))}
	s.client.PrependReactor("create", "pods", func(a clienttesting.Action) (bool, runtime.Object, error) {
		binding, ok := a.(clienttesting.CreateAction).GetObject().(*corev1.Binding)
		if ok {
			s.bound <- binding
		}
		return ok, binding, nil
	})
	done := make(chan error)
	go func() {
		factory := informers.NewSharedInformerFactory(s.client, 0)
		done <- scheduleWith(t.Context(), s.client, nil, factory, slog.New(slog.DiscardHandler))
	}()
	t.Cleanup(func() { s.must(nil, <-done) })
	return s
}

func (s *site) must(_ any, err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// binds waits for the next binding, for much less time than the scheduler takes to try a pod again without an event.
func (s *site) binds(node string) {
	s.Helper()
	select {
	case b := <-s.bound:
		if b.Target.Name != node {
			s.Fatalf("pod %s is put on %s, want %s", b.Name, b.Target.Name, node)
		}
	case <-time.After(20 * time.Second):
		s.Fatalf("no pod is put on %s", node)
	}
}

// refuses waits until a pod is told all of these texts.
func (s *site) refuses(name string, texts ...string) {
	s.Helper()
	told := ""
	for end := time.Now().Add(20 * time.Second); told == "" && time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		pod, err := s.client.CoreV1().Pods("shop").Get(s.Context(), name, metav1.GetOptions{})
		s.must(pod, err)
		for _, c := range pod.Status.Conditions {
			told += c.Message
		}
	}
	for _, text := range texts {
		if !strings.Contains(told, text) {
			s.Fatalf("pod %s is told %q, want %q", name, told, text)
		}
	}
}

func (s *site) update(text string) {
	s.Helper()
	pod := podOf(text)
	pod.UID = types.UID(pod.Name)
	s.must(s.client.CoreV1().Pods("shop").Update(s.Context(), pod, metav1.UpdateOptions{}))
}

// The pods before the last one are only assumed, and the volume's home has room for none of them.
func TestAssumedPodsHoldTheirClaim(t *testing.T) {
	s := newSite(t, "", "x@h1", "y@h1", "z@h1", "a data", "b data", "c data", "d data")
	for range 3 {
		s.binds("h2")
	}
	s.refuses("d", "claim data is used by pod a on h2")
}

func TestRollingUpdateOnAFullMachine(t *testing.T) {
	for _, end := range []string{"terminating", "finished"} {
		t.Run(end, func(t *testing.T) {
			s := newSite(t, "", "x@h1", "y@h1", "z@h1", "old@h1 data revision=1", "new data revision=2")
			s.refuses("new", "Too many pods", "claim data is used by pod old on h1", "Recreate")
			s.update("old@h1 data revision=1 " + end)
			s.binds("h2")
		})
	}
}

func TestPodWaitsForAMove(t *testing.T) {
	s := newSite(t, "h3", "old@h1 data", "new data")
	s.refuses("new", "pod old on h1", "move to h3")
	s.must(nil, s.client.CoreV1().Pods("shop").Delete(t.Context(), "old", metav1.DeleteOptions{}))
	s.binds("h3")
}

func TestMoveIsCalledOff(t *testing.T) {
	s := newSite(t, "h3", "old@h1 data", "new data")
	s.refuses("new", "move to h3")
	patch := fmt.Appendf(nil, `{"metadata":{"annotations":{%q:null}}}`, volume.TargetAnnotation)
	s.must(s.client.CoreV1().PersistentVolumes().Patch(t.Context(), "pvc-u", types.MergePatchType, patch, metav1.PatchOptions{}))
	s.binds("h1")
}

func TestTargetThatIsNoNodeHoldsNobodyUp(t *testing.T) {
	newSite(t, "removed", "old@h1 data", "new data").binds("h1")
}
