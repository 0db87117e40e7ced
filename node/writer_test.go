package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kruntime "k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"
	corelisters "k8s.io/client-go/listers/core/v1"
	ktesting "k8s.io/client-go/testing"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/runtime/memory"
)

// What pods say while they come up is held for longer the more of them do; that one is Ready is not held.
func TestStatusIsHeldWhilePodsComeUp(t *testing.T) {
	for pods, held := range map[int]time.Duration{1: hold, 3: 3 * hold, 10: longestHold} {
		inWorld(t, func(w *world) {
			w.pull = slowPull(time.Minute)
			began := time.Now()
			for i := range pods {
				w.create(app(fmt.Sprint("p", i), "IfNotPresent"))
			}
			w.create(`{metadata: {name: quick}, spec: {containers: [{name: web, image: "localhost/hello:1"}]}}`)
			w.expect("quick", "Running ready=True web:running")
			for len(w.pod("p0").Status.ContainerStatuses) == 0 && time.Since(began) < time.Minute {
				w.settle()
			}
			if took := time.Since(began).Round(time.Second); took != held {
				t.Errorf("the first of %d pods has a status after %s, want %s", pods, took, held)
			}
		})
	}
}

func TestTheStepsOfARestartAreNotWritten(t *testing.T) {
	inWorld(t, func(w *world) {
		w.script["a"] = func(ctx context.Context, p memory.Process) int {
			defer time.Sleep(20 * time.Millisecond)
			return untilStopped(ctx, p)
		}
		w.create(withOptions("a", noRestart))
		for i := range 2 {
			pod := w.pod("a")
			pod.Annotations[podoptions.OrderPrefix+"a"] = podoptions.Order{ID: fmt.Sprint(i), Verb: podoptions.VerbRestart}.String()
			w.client.ClearActions()
			if _, err := w.client.CoreV1().Pods(pod.Namespace).Update(t.Context(), pod, metav1.UpdateOptions{}); err != nil {
				t.Fatal(err)
			}
			w.sleep(time.Second / 2)
			w.expect("a", fmt.Sprint("Running ready=True a:running*", i+1))
			writes := slices.DeleteFunc(w.client.Actions(), func(a ktesting.Action) bool {
				return a.GetResource().Resource != "pods" || a.GetSubresource() != "status"
			})
			if len(writes) > 3 { // the end, what comes while that is written, and the start
				t.Errorf("restart %d has taken %d writes", i, len(writes))
			}
		}
	})
}

// A first status is sent whole, but never over what somebody else has written meanwhile.
func TestFirstStatusKeepsThatOfOthers(t *testing.T) {
	base := &v1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "a", UID: "uid-a", ResourceVersion: "1"}}
	stored := base.DeepCopy()
	stored.ResourceVersion, stored.Status.Conditions = "2", []v1.PodCondition{{Type: "example.com/gate", Status: v1.ConditionTrue}}
	client := fake.NewClientset(stored)
	client.PrependReactor("update", "pods", func(ktesting.Action) (bool, kruntime.Object, error) {
		return true, nil, apierrors.NewConflict(v1.Resource("pods"), "a", errors.New("it is newer"))
	})
	status := v1.PodStatus{StartTime: new(metav1.Now()), Conditions: []v1.PodCondition{{Type: v1.ContainersReady, Status: v1.ConditionTrue}}}
	answer, err := (&writer{client: client}).change(t.Context(), base, status)
	if err != nil {
		t.Fatal(err)
	}
	if len(client.Actions()) != 2 || len(answer.Status.Conditions) != 2 {
		t.Errorf("after %d requests the conditions are %v", len(client.Actions()), answer.Status.Conditions)
	}
}

// The API forbids a peer to read a pod that is gone, or its namesake on another peer.
func TestStatusOfAPodThatIsGoneIsDropped(t *testing.T) {
	pods := cache.NewIndexer(cache.MetaNamespaceKeyFunc, nil)
	if err := pods.Add(&v1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "replaced", UID: "new"}}); err != nil {
		t.Fatal(err)
	}
	client := fake.NewClientset()
	w := &writer{client: client, pods: corelisters.NewPodLister(pods)}
	for _, name := range []string{"gone", "replaced"} {
		err := w.write(t.Context(), &report{namespace: "default", name: name, uid: "old", remove: true})
		if err != nil || len(client.Actions()) != 0 {
			t.Errorf("%s: %v, after the requests %v", name, err, client.Actions())
		}
	}
}
