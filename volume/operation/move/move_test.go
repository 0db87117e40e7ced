package move

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	v1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"

	"github.com/rundigitalplatform/rookery/volume"
)

// moveSite has the replicated volumes a, b and c and the local one cache on h1, and the nodes h2 (Ready) and off.
type moveSite struct {
	*testing.T
	*fake.Clientset
	evicted []string
}

func newMoveSite(t *testing.T, objects ...runtime.Object) *moveSite {
	for name, class := range map[string]int{"a": 0, "b": 0, "c": 0, "cache": 1} {
		claim := &v1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name}}
		pv, err := volume.Provision(claim, volume.Classes()[class], "h1", nil)
		if err != nil {
			t.Fatal(err)
		}
		pv.Name, claim.Spec.VolumeName = name, name
		objects = append(objects, claim, pv)
	}
	ready := v1.NodeStatus{Conditions: []v1.NodeCondition{{Type: v1.NodeReady, Status: v1.ConditionTrue}}}
	objects = append(objects, &v1.Node{ObjectMeta: metav1.ObjectMeta{Name: "h2"}, Status: ready},
		&v1.Node{ObjectMeta: metav1.ObjectMeta{Name: "h1"}, Status: ready},
		&v1.Node{ObjectMeta: metav1.ObjectMeta{Name: "off"}})
	s := &moveSite{T: t, Clientset: fake.NewSimpleClientset(objects...)}
	s.PrependReactor("create", "pods", func(a clienttesting.Action) (bool, runtime.Object, error) {
		name := a.(clienttesting.CreateAction).GetObject().(*policyv1.Eviction).Name
		s.evicted = append(s.evicted, name)
		return true, nil, s.Tracker().Delete(v1.SchemeGroupVersion.WithResource("pods"), "shop", name)
	})
	return s
}

// annotations returns "VOLUME=VALUE …" for the replicated volumes that have one, after change has seen each.
func (s *moveSite) annotations(key string, change func(*v1.PersistentVolume)) string {
	var all []string
	for _, name := range []string{"a", "b", "c"} {
		pv, err := s.CoreV1().PersistentVolumes().Get(s.Context(), name, metav1.GetOptions{})
		if err == nil {
			change(pv)
			_, err = s.CoreV1().PersistentVolumes().Update(s.Context(), pv, metav1.UpdateOptions{})
		}
		if err != nil {
			s.Error(err)
		} else if value := pv.Annotations[key]; value != "" {
			all = append(all, name+"="+value)
		}
	}
	return strings.Join(all, " ")
}

// handOver does what the peers do with a target.
func (s *moveSite) handOver(context.CancelFunc) {
	s.annotations("", func(pv *v1.PersistentVolume) {
		if target := pv.Annotations[volume.TargetAnnotation]; target != "" {
			pv.Annotations[volume.HomeAnnotation] = target
			delete(pv.Annotations, volume.TargetAnnotation)
		}
	})
}

func (s *moveSite) kill(node string) {
	dead := &v1.Node{ObjectMeta: metav1.ObjectMeta{Name: node}}
	if _, err := s.CoreV1().Nodes().Update(s.Context(), dead, metav1.UpdateOptions{}); err != nil {
		s.Error(err)
	}
}

func podWithClaims(name, owner string, claims ...string) *v1.Pod {
	pod := &v1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name, UID: types.UID(name)}}
	pod.Spec.NodeName = "h1"
	if owner != "" {
		pod.OwnerReferences = []metav1.OwnerReference{{Kind: owner, Name: "agents", Controller: new(true)}}
	}
	for _, name := range claims {
		claim := &v1.PersistentVolumeClaimVolumeSource{ClaimName: name}
		pod.Spec.Volumes = append(pod.Spec.Volumes, v1.Volume{VolumeSource: v1.VolumeSource{PersistentVolumeClaim: claim}})
	}
	return pod
}

func TestVolumesMove(t *testing.T) {
	const rs, stayed = "ReplicaSet", "a=h1 b=h1 c=h1"
	group := []runtime.Object{podWithClaims("x", rs, "a", "b"), podWithClaims("y", rs, "b"), podWithClaims("z", rs, "c")}
	budget := &policyv1.PodDisruptionBudget{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "one"},
		Spec:   policyv1.PodDisruptionBudgetSpec{Selector: &metav1.LabelSelector{}},
		Status: policyv1.PodDisruptionBudgetStatus{ExpectedPods: 3, DesiredHealthy: 2}}
	nothing := func(*moveSite, context.CancelFunc) {}
	for _, tt := range []struct {
		objects              []runtime.Object
		to                   string
		then                 func(*moveSite, context.CancelFunc) // a second after the start
		says, evicted, homes string
	}{
		{group, "h2", (*moveSite).handOver, "move to h2:\n  claim a\n  claim b\n  pod x\n  pod y\nPod x ends", "x y", "a=h2 b=h2 c=h1"},
		{nil, "h2", (*moveSite).handOver, "claim a is on h2 now", "", "a=h2 b=h1 c=h1"},
		{group, "h1", nothing, "on h1 already", "", stayed},
		{group, "off", nothing, "error: off is not Ready", "", stayed},
		{group, "h9", nothing, "error: there is no peer h9", "", stayed},
		{group, "h2", nothing, "error: --timeout is over", "x y", stayed},
		{group, "h2", func(_ *moveSite, interrupt context.CancelFunc) { interrupt() }, "error: interrupted", "x y", stayed},
		{group, "h2", nothing, "it may still happen", "x y", stayed},
		{nil, "h2", nothing, "The move was cancelled", "", stayed},
		{group, "h2", func(s *moveSite, _ context.CancelFunc) {
			if err := s.Tracker().Add(podWithClaims("y2", rs, "b")); err != nil {
				s.Error(err)
			}
		}, "error: the scheduler has put pod y2 on h1", "x y", stayed},
		{group, "h2", func(s *moveSite, _ context.CancelFunc) {
			s.kill("h2")
			if err := s.Tracker().Add(podWithClaims("y2", rs, "b")); err != nil {
				s.Error(err)
			}
		}, "error: pod y2 is on h1 instead: h2 is not Ready: `rookery status` says why; bring it back, or choose " +
			"another peer\nThe move was cancelled", "x y", stayed},
		{nil, "h2", func(s *moveSite, _ context.CancelFunc) { s.kill("h2") }, "h2 is not Ready", "", stayed},
		{append(group[:3:3], budget), "h2", nothing, "PodDisruptionBudget one lets only 1 be down", "", stayed},
		{append(group[:3:3], podWithClaims("bare", "", "b")), "h2", nothing, "has no controller to recreate it", "", stayed},
		{append(group[:3:3], podWithClaims("d", "DaemonSet", "b")), "h2", nothing, "DaemonSet agents keeps it", "", stayed},
		{append(group[:3:3], podWithClaims("l", rs, "b", "cache")), "h2", nothing, "claim cache, whose local", "", stayed},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newMoveSite(t, tt.objects...)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			defer time.AfterFunc(time.Second, func() { tt.then(s, cancel) }).Stop()
			var out strings.Builder
			m := Move{API: s, Namespace: "shop", Claim: "a", To: tt.to}
			if err := m.Run(ctx, &out); err != nil {
				fmt.Fprintln(&out, "error:", err)
			}
			keep := func(*v1.PersistentVolume) {}
			homes, targets := s.annotations(volume.HomeAnnotation, keep), s.annotations(volume.TargetAnnotation, keep)
			if !strings.Contains(out.String(), tt.says) || strings.Join(s.evicted, " ") != tt.evicted || homes != tt.homes || targets != "" {
				t.Errorf("want %q; evicted %v, homes %s, targets %s:\n%s", tt.says, s.evicted, homes, targets, &out)
			}
		})
	}
}

func TestMoveFromPeerThatIsAway(t *testing.T) {
	s := newMoveSite(t, podWithClaims("x", "ReplicaSet", "a"))
	away := &v1.Node{ObjectMeta: metav1.ObjectMeta{Name: "h1"}}
	if _, err := s.CoreV1().Nodes().Update(t.Context(), away, metav1.UpdateOptions{}); err != nil {
		t.Fatal(err)
	}
	m := Move{API: s, Namespace: "shop", Claim: "a", To: "h2"}
	if err := m.Run(t.Context(), io.Discard); err == nil || !strings.Contains(err.Error(), "h1, which is unreachable") || len(s.evicted) > 0 {
		t.Errorf("%v; evicted %v", err, s.evicted)
	}
}

func (s *moveSite) note(key, value string) {
	s.annotations("", func(pv *v1.PersistentVolume) { pv.Annotations[key] = value })
}

func TestMoveCopiesFirst(t *testing.T) {
	const state = `{"history":[{"number":1,"primary":"h1"}]`
	for _, tt := range []struct{ key, value, says, evicted string }{ // what happens after a minute; no key: Ctrl-C
		{volume.StateAnnotation, state + `,"inSync":["h2"]}`, "claim b is on h2 now", "x"},
		{volume.CopiesAnnotation, "", "claim b is on h2 now", "x"}, // by a leader of an earlier version
		{volume.StateAnnotation, state + `,"refusing":["h2"]}`, "could not be sent to h2", ""},
		{volume.TargetAnnotation, "", "no longer moving to h2", ""},
		{volume.RestoreAnnotation, "h1/kept/1/", "shop/a is being restored", ""},
		{"", "", "interrupted\nThe move was cancelled", ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newMoveSite(t, podWithClaims("x", "ReplicaSet", "a", "b"))
			s.note(volume.MadeAnnotation, "true")
			s.note(volume.StateAnnotation, state+"}")
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			time.AfterFunc(time.Minute+time.Millisecond, func() {
				if _, err := s.CoreV1().Pods("shop").Get(ctx, "x", metav1.GetOptions{}); err != nil {
					t.Errorf("during the copy: %v", err)
				}
				if s.note(tt.key, tt.value); tt.key == "" {
					cancel()
				}
			})
			defer time.AfterFunc(2*time.Minute, func() { s.handOver(nil) }).Stop()
			var out strings.Builder
			m := Move{API: s, Namespace: "shop", Claim: "a", To: "h2"}
			fmt.Fprintln(&out, m.Run(ctx, &out))
			targets := s.annotations(volume.TargetAnnotation, func(*v1.PersistentVolume) {})
			if !strings.Contains(out.String(), tt.says) || strings.Join(s.evicted, " ") != tt.evicted || targets != "" {
				t.Errorf("want %q; evicted %v, targets %s:\n%s", tt.says, s.evicted, targets, &out)
			}
		})
	}
}

func TestMoveOfABusyClaimIsRefused(t *testing.T) {
	for _, tt := range []struct{ key, value, says string }{
		{volume.RestoreAnnotation, "h3/kept/1/", "shop/a is being restored from data on h3"},
		{volume.AwaitsAnnotation, volume.AwaitsFiles, "shop/a is being restored from a backup"},
		{volume.TargetAnnotation, "h3", "shop/a is being moved to h3"},
	} {
		s := newMoveSite(t)
		s.note(tt.key, tt.value)
		_, planned := (&Move{API: s, Namespace: "shop", Claim: "a", To: "h2"}).Plan(t.Context())
		for _, err := range []error{planned, Retarget(t.Context(), s, "a", "", "h2")} {
			if !strings.Contains(fmt.Sprint(err), tt.says) {
				t.Errorf("%v, want %q", err, tt.says)
			}
		}
	}
}
