package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	v1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/kubectl/pkg/scheme"

	"github.com/rundigitalplatform/rookery/control/drain"
	"github.com/rundigitalplatform/rookery/volume"
)

// drainSite is a drain of h1, which has the replicated volume of claim shop/data. h2 can take it.
type drainSite struct {
	volumeDrain
	h1, h2     *v1.Node
	data       *v1.PersistentVolume
	more       []runtime.Object
	movesAfter time.Duration // 0: never
	interrupt  time.Duration
	listFails  func(since time.Duration) error
}

func volumeOnH1(t *testing.T, name string, class int) *v1.PersistentVolume {
	claim := &v1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name}}
	pv, err := volume.Provision(claim, volume.Classes()[class], "h1", nil)
	if err != nil {
		t.Fatal(err)
	}
	pv.Name = name
	return pv
}

func userOnH1(owner string) *v1.Pod {
	pod := &v1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "agent"}, Spec: v1.PodSpec{NodeName: "h1"}}
	pod.OwnerReferences = []metav1.OwnerReference{{Kind: owner, Controller: new(true)}}
	claim := &v1.PersistentVolumeClaimVolumeSource{ClaimName: "data"}
	pod.Spec.Volumes = []v1.Volume{{VolumeSource: v1.VolumeSource{PersistentVolumeClaim: claim}}}
	return pod
}

// transcript runs the drain in simulated time, and returns all that it says.
func (s *drainSite) transcript(t *testing.T) string {
	client, began := fake.NewSimpleClientset(append(s.more, s.h1, s.h2, s.data)...), time.Now()
	client.PrependReactor("list", "persistentvolumes", func(clienttesting.Action) (bool, runtime.Object, error) {
		if s.listFails != nil {
			if err := s.listFails(time.Since(began)); err != nil {
				return true, nil, err
			}
		}
		if s.movesAfter == 0 || time.Since(began) < s.movesAfter {
			return false, nil, nil
		}
		s.data.Annotations[volume.HomeAnnotation] = "h2"
		err := client.Tracker().Update(v1.SchemeGroupVersion.WithResource("persistentvolumes"), s.data, "")
		return err != nil, nil, err
	})
	var out strings.Builder
	s.client, s.out, s.errOut, s.drained = client, &out, &out, "node/h1 drained\n"
	ctx, cancel := context.WithTimeout(t.Context(), s.interrupt)
	defer cancel()
	if err := s.run(ctx); err != nil {
		fmt.Fprintln(&out, "error:", err)
	}
	return out.String()
}

func TestDrainOfVolumes(t *testing.T) {
	const waiting, incomplete = "waiting for the volume of claim shop/data to leave h1", "error: the drain is not complete"
	const moved, drained = "volume of claim shop/data moved to h2", "node/h1 drained"
	away := errors.New("no leader")
	for name, tt := range map[string]struct {
		change func(*drainSite)
		lines  []string // a part of each
	}{
		"no data":  {func(s *drainSite) { s.data.Annotations[volume.HomeAnnotation] = "h2" }, []string{drained}},
		"it moves": {func(s *drainSite) { s.movesAfter = 40 * time.Second }, []string{waiting, "still waiting", moved, drained}},
		"a local one": {func(s *drainSite) { s.movesAfter, s.more = time.Second, []runtime.Object{volumeOnH1(t, "cache", 1)} },
			[]string{waiting, moved, drained, "shop/cache stays on h1: it is a local volume"}},
		"timeout": {func(s *drainSite) { s.deadline = time.Now().Add(5 * time.Second) },
			[]string{waiting, "error: --timeout is over, and data is still there: the volume of claim shop/data on h1"}},
		"Ctrl-C":         {func(s *drainSite) { s.interrupt = 1500 * time.Millisecond }, []string{waiting, "error: interrupted"}},
		"all cordoned":   {func(s *drainSite) { s.h2.Spec.Unschedulable = true }, []string{incomplete, "no other node"}},
		"the other dead": {func(s *drainSite) { s.h2.Status.Conditions = nil }, []string{incomplete, "no other node"}},
		"dead":           {func(s *drainSite) { s.h1.Status.Conditions = nil }, []string{incomplete, "h1 is not Ready"}},
		"uncordoned":     {func(s *drainSite) { s.h1.Spec.Unschedulable = false }, []string{incomplete, "not cordoned"}},
		"a DaemonSet": {func(s *drainSite) { s.more = []runtime.Object{userOnH1("DaemonSet")} },
			[]string{incomplete, "pod agent uses it and stays"}},
		"a pod that is not selected": {func(s *drainSite) {
			s.more, s.scope.Pods = []runtime.Object{userOnH1("ReplicaSet")}, labels.Set{"app": "web"}.AsSelector()
		}, []string{drained, "stays on h1: pod agent uses it, which --pod-selector"}},
		"dry run": {func(s *drainSite) {
			s.more, s.scope.DryRun, s.h1.Spec.Unschedulable = []runtime.Object{userOnH1("ReplicaSet")}, true, false
		}, []string{"moving the volume of claim shop/data off h1 (dry run)", drained}},
		"forbidden": {func(s *drainSite) {
			s.listFails = func(time.Duration) error { return apierrors.NewForbidden(v1.Resource("persistentvolumes"), "", away) }
		}, []string{drained, "did not wait for volumes"}},
		"the API is away for a moment": {func(s *drainSite) {
			s.movesAfter = 5 * time.Second
			s.listFails = func(since time.Duration) error { return map[time.Duration]error{time.Second: away}[since] }
		}, []string{waiting, moved, drained}},
		"the API stays away": {func(s *drainSite) { s.listFails = func(time.Duration) error { return away } },
			[]string{"error: the pods are gone, but it is not known whether the data is"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := &drainSite{h1: &v1.Node{}, data: volumeOnH1(t, "data", 0), interrupt: time.Hour}
			s.h1.Status.Conditions = []v1.NodeCondition{{Type: v1.NodeReady, Status: v1.ConditionTrue}}
			s.h2 = s.h1.DeepCopy()
			s.h1.Name, s.h2.Name, s.h1.Spec.Unschedulable = "h1", "h2", true
			s.scope = drain.Scope{Nodes: []string{"h1"}, Pods: labels.Everything()}
			tt.change(s)
			text := s.transcript(t)
			got := strings.Split(strings.TrimSpace(text), "\n")
			ok := len(got) == len(tt.lines)
			for i := 0; ok && i < len(got); i++ {
				ok = strings.Contains(got[i], tt.lines[i])
			}
			if !ok {
				t.Errorf("%s:\n%swant %q", name, text, tt.lines)
			}
		})
	}
}

func TestDrainIsHandedToTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		node := &v1.Node{ObjectMeta: metav1.ObjectMeta{Name: "h1"}, Status: v1.NodeStatus{
			Conditions: []v1.NodeCondition{{Type: v1.NodeReady, Status: v1.ConditionTrue}},
		}}
		client := fake.NewSimpleClientset(volumeOnH1(t, "data", 0), userOnH1("ReplicaSet"), node)
		var h handOver
		h.client, h.filter.Client, h.out, h.deadline = client, client, &onceEach{out: &out}, time.Now().Add(time.Minute)
		time.AfterFunc(time.Second, func() {
			waiting := drain.Request{Pods: []types.UID{""}, Refused: map[types.UID]string{"": "it is locked"}}
			if err := drain.Submit(t.Context(), client, "h1", waiting); err != nil {
				t.Error(err)
			}
		})
		err := h.run(t.Context(), []string{"h1"}, "")
		node, _ = client.CoreV1().Nodes().Get(t.Context(), "h1", metav1.GetOptions{})
		request, _ := drain.RequestOf(node)
		if !strings.Contains(fmt.Sprint(err), "--timeout is over") || strings.Count(out.String(), "it is locked") != 1 ||
			request == nil || !request.Cancelled {
			t.Errorf("%v with %v after\n%s", err, request, &out)
		}
	})
}

// The lines are written by the printer that kubectl's drain uses.
func TestDrainedLinesAreHeldBack(t *testing.T) {
	var out strings.Builder
	held := &drainedLines{out: &out}
	for _, operation := range []string{"cordoned", "drained", "drained (server dry run)"} {
		printer, err := genericclioptions.NewPrintFlags(operation).WithTypeSetter(scheme.Scheme).ToPrinter()
		if err == nil {
			err = printer.PrintObj(&v1.Node{ObjectMeta: metav1.ObjectMeta{Name: "h1"}}, held)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if out.String() != "node/h1 cordoned\n" || strings.Join(held.nodes, " ") != "h1 h1" {
		t.Errorf("passed on %q, and kept %q of %v", out.String(), held.lines, held.nodes)
	}
}

func TestBudgetThatBlocksASharedClaim(t *testing.T) {
	second := userOnH1("ReplicaSet")
	second.Name = "second"
	for healthy, want := range []string{"", "2 pods share claim shop/data"} {
		budget := &policyv1.PodDisruptionBudget{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "web"}}
		budget.Spec.Selector = &metav1.LabelSelector{}
		budget.Status.ExpectedPods, budget.Status.DesiredHealthy = 2, int32(healthy)
		var out strings.Builder
		d := volumeDrain{errOut: &out, client: fake.NewSimpleClientset(budget, volumeOnH1(t, "data", 0),
			userOnH1("ReplicaSet"), second, &v1.Node{ObjectMeta: metav1.ObjectMeta{Name: "h1"}})}
		d.warnOfBudgets(t.Context(), []string{"node/h1"}, "")
		if !strings.Contains(out.String(), want) || want == "" && out.Len() > 0 {
			t.Errorf("with %d that must stay up: %q, want %q", healthy, out.String(), want)
		}
	}
}
