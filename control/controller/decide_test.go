package controller

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/node/fence"
)

// testNode reads "name ready=True mem=True cordoned taint=key:Effect …".
func testNode(t *testing.T, text string) *corev1.Node {
	t.Helper()
	fields := strings.Fields(text)
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: fields[0]}}
	node.Status.NodeInfo.KubeletVersion = "v1.37.2+rookery"
	for _, f := range fields[1:] {
		key, value, _ := strings.Cut(f, "=")
		kinds := map[string]corev1.NodeConditionType{"ready": corev1.NodeReady, "mem": corev1.NodeMemoryPressure, "disk": corev1.NodeDiskPressure, "trial": "TrialPodFailed"}
		switch {
		case key == "foreign":
			node.Status.NodeInfo.KubeletVersion = "kwok-v0.8.0"
		case key == "cordoned":
			node.Spec.Unschedulable = true
		case key == "taint":
			k, effect, _ := strings.Cut(value, ":")
			node.Spec.Taints = append(node.Spec.Taints, corev1.Taint{Key: strings.Replace(k, "~", "node.kubernetes.io", 1), Effect: corev1.TaintEffect(effect)})
		case kinds[key] != "":
			node.Status.Conditions = append(node.Status.Conditions, corev1.NodeCondition{Type: kinds[key], Status: corev1.ConditionStatus(value)})
		default:
			t.Fatalf("what is %q?", f)
		}
	}
	return node
}

// show renders a verdict: "-" is leave it alone.
func show(v verdict) string {
	var out []string
	if v.remove {
		out = append(out, "remove")
	}
	if v.conditions != nil {
		out = append(out, "ready="+string(status(v.conditions, corev1.NodeReady)))
	}
	if v.retaint {
		var taints []string
		for _, taint := range v.taints {
			taints = append(taints, strings.Replace(taint.Key, "node.kubernetes.io", "~", 1)+":"+string(taint.Effect))
		}
		slices.Sort(taints)
		out = append(out, "taints="+strings.Join(taints, ","))
	}
	if v.silence {
		out = append(out, "silence")
	}
	if len(out) == 0 {
		return "-"
	}
	return strings.Join(out, " ")
}

func TestDecide(t *testing.T) {
	const (
		notReady    = "taints=~/not-ready:NoExecute,~/not-ready:NoSchedule"
		unreachable = "taints=~/unreachable:NoExecute,~/unreachable:NoSchedule"
		bothTaints  = " taint=~/unreachable:NoExecute taint=~/unreachable:NoSchedule"
	)
	for _, tt := range []struct{ why, members, node, want string }{
		{"alive and ready", "a+ b+ c+", "b ready=True", "-"},
		{"agent says not ready", "a+ b+ c+", "b ready=False", notReady},
		{"agent has said nothing yet", "a+ b+ c+", "b", notReady},
		{"dies", "a+ b- c+", "b ready=True", "ready=Unknown " + unreachable + " silence"},
		{"dead, conditions done, taints not", "a+ b- c+", "b ready=Unknown mem=Unknown disk=Unknown", "ready=Unknown " + unreachable + " silence"},
		{"dies not ready", "a+ b- c+", "b ready=False taint=~/not-ready:NoExecute taint=~/not-ready:NoSchedule", "ready=Unknown " + unreachable + " silence"},
		{"back, agent has not spoken", "a+ b+ c+", "b ready=Unknown" + bothTaints, "-"},
		{"back and ready", "a+ b+ c+", "b ready=True" + bothTaints, "taints="},
		{"back and ready, user's taints stay", "a+ b+ c+", "b ready=True taint=gpu:NoSchedule" + bothTaints, "taints=gpu:NoSchedule"},
		{"made by another program", "a+ b+ c+", "x foreign ready=True", "-"},
		{"made by another program, not ready", "a+ b+ c+", "x foreign ready=False", notReady},
		{"cordoned", "a+ b+ c+", "b ready=True cordoned", "taints=~/unschedulable:NoSchedule"},
		{"uncordoned", "a+ b+ c+", "b ready=True taint=~/unschedulable:NoSchedule", "taints="},
		{"pressure", "b+", "b ready=True disk=True", "taints=~/disk-pressure:PreferNoSchedule"},
		{"pressure, upgraded", "b+", "b ready=True disk=True taint=~/disk-pressure:NoSchedule", "taints=~/disk-pressure:PreferNoSchedule"},
		{"pressure cured", "b+", "b ready=True disk=False taint=~/disk-pressure:PreferNoSchedule", "taints="},
		{"pressure over", "a+ b+ c+", "b ready=True mem=False taint=~/memory-pressure:NoSchedule", "taints="},
		{"the trial pod has failed", "a+ b+ c+", "b ready=True trial=True", "taints=rookery.io/trial-pod-failed:NoSchedule"},
		{"and passed", "a+ b+ c+", "b ready=True taint=rookery.io/trial-pod-failed:NoSchedule", "taints="},
		{"no record", "a+ c+", "b ready=True", "remove"},
		{"no record, but this peer is cut off", "a+ c- d-", "b ready=True", "-"},
		{"nobody known yet", "", "b ready=True", "-"},
		{"cut off: nobody is evicted", "a+ b- c-", "b ready=True", "-"},
		{"cut off: who is alive is still judged", "a+ b- c-", "a ready=True" + bothTaints, "taints="},
		{"half is no majority", "a+ b- c- d+", "b ready=True", "-"},
		{"a witness counts", "a+ b- w+", "b ready=True", "ready=Unknown " + unreachable + " silence"},
		{"replicas do not: the second of two, or all after a recovery", "a+ r-", "r ready=True", "ready=Unknown " + unreachable + " silence"},
		{"unfit", "a+ b! c+", "b ready=True", "ready=Unknown taints=~/unreachable:NoSchedule silence"},
		{"an unfit peer still counts for the quorum", "a+ b- c!", "b ready=True", "ready=Unknown " + unreachable + " silence"},
		{"recovering", "a+ b~ c+", "b ready=True" + bothTaints, "taints=~/not-ready:NoSchedule"},
		{"none is ready: nothing is evicted", "b+", "b ready=False", "taints=~/not-ready:NoSchedule"},
		{"not heard of yet", "a+ b? c+", "b ready=True", "-"},
		{"never heard of", "settled a+ b? c+", "b ready=True", "ready=Unknown " + unreachable + " silence"},
	} {
		t.Run(tt.why, func(t *testing.T) {
			members, settled := map[string]Member{}, false
			for _, m := range strings.Fields(tt.members) {
				if m == "settled" {
					settled = true
					continue
				}
				members[m[:1]] = Member{Liveness: map[byte]Liveness{'+': Alive, '-': Dead, '?': Unknown, '!': Dead, '~': Alive}[m[1]],
					Witness: m[0] == 'w', Replica: m[0] == 'r', Unfit: strings.Trim(m[1:], "+-?~"), Recovering: m[1] == '~'}
			}
			node := testNode(t, tt.node)
			before := fmt.Sprint(node)
			now := time.Unix(1000, 0)
			led := tenure{began: now, settle: time.Second}
			if settled {
				led.settle = 0
			}
			nodes := []*corev1.Node{node}
			if len(members) > 1 {
				nodes = append(nodes, testNode(t, "z foreign ready=True"))
			}
			v := decide(nodes, members, led, now)[node.Name]
			if got := show(v); got != tt.want {
				t.Errorf("got  %s\nwant %s", got, tt.want)
			}
			if fmt.Sprint(node) != before {
				t.Error("the shared object was changed")
			}
			// Carried out, the same view must leave the node alone: no writing for ever.
			if v.conditions != nil {
				node.Status.Conditions = v.conditions
			}
			if v.retaint {
				node.Spec.Taints = v.taints
			}
			if again := decide(nodes, members, led, now)[node.Name]; again.retaint || again.conditions != nil {
				t.Errorf("a second look says: %s", show(again))
			}
		})
	}
}

// A daemon that is back in gossip has some time to report, but only once.
func TestDecideDuringASlowRestart(t *testing.T) {
	node, began := testNode(t, "b ready=True"), time.Unix(1000, 0)
	for _, step := range []struct {
		second time.Duration
		is     Liveness
		evicts bool
	}{{0, Dead, true}, {2, Alive, false}, {9, Dead, true}, {11, Alive, false}, {19, Alive, false}, {20, Alive, true}, {21, Dead, true}, {22, Alive, true}} {
		members := map[string]Member{"a": {Liveness: Alive}, "b": {Liveness: step.is}, "c": {Liveness: Alive}}
		v := decide([]*corev1.Node{node}, members, tenure{}, began.Add(step.second*time.Second))["b"]
		if v.conditions != nil {
			node.Status.Conditions = v.conditions
		}
		node.Spec.Taints = v.taints
		if got := fmt.Sprint(v.taints); strings.Contains(got, "NoExecute") != step.evicts || !strings.Contains(got, "NoSchedule") {
			t.Errorf("in second %d: %s", step.second, got)
		}
	}
}

func TestSilenced(t *testing.T) {
	pod := &corev1.Pod{Status: corev1.PodStatus{Conditions: []corev1.PodCondition{
		{Type: corev1.PodScheduled, Status: corev1.ConditionTrue}, {Type: corev1.PodReady, Status: corev1.ConditionTrue}}}}
	got := silenced(pod, time.Unix(1000, 0))
	if got == nil || got.Status.Conditions[1].Status != corev1.ConditionFalse || got.Status.Conditions[0].Status != corev1.ConditionTrue {
		t.Fatalf("got %v", got)
	}
	if pod.Status.Conditions[1].Status != corev1.ConditionTrue {
		t.Error("the shared object was changed")
	}
	if silenced(got, time.Now()) != nil {
		t.Error("silenced twice")
	}
}

func TestEvictedPodsDoNotPileUp(t *testing.T) {
	var pods []*corev1.Pod
	add := func(kind, owner, reason string, n int) {
		for i := range n {
			pods = append(pods, &corev1.Pod{
				ObjectMeta: metav1.ObjectMeta{
					Name: fmt.Sprint(owner, i), CreationTimestamp: metav1.Unix(int64(i), 0),
					OwnerReferences: []metav1.OwnerReference{{Kind: kind, UID: types.UID(owner), Controller: new(true)}},
				},
				Status: corev1.PodStatus{Phase: corev1.PodFailed, Reason: reason},
			})
		}
	}
	add("ReplicaSet", "web", "Evicted", 5)
	add("ReplicaSet", "db", "Evicted", 3)
	add("ReplicaSet", "other", "DeadlineExceeded", 5)
	add("Job", "job", "Evicted", 5)
	if got := surplusEvicted(pods); len(got) != 2 || got[0].Name != "web1" || got[1].Name != "web0" {
		t.Errorf("deleted are %v", got)
	}
}

func TestGarbage(t *testing.T) {
	var pods []*corev1.Pod
	add := func(name, node string, phase corev1.PodPhase, created int64) {
		pods = append(pods, &corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Name: name, CreationTimestamp: metav1.Unix(created, 0)},
			Spec:       corev1.PodSpec{NodeName: node}, Status: corev1.PodStatus{Phase: phase}})
	}
	add("running", "a", corev1.PodRunning, 1)
	add("waiting", "", corev1.PodPending, 1)
	add("orphan", "gone", corev1.PodRunning, 1)
	for i := range maxFinished + 2 {
		add(fmt.Sprintf("done-%d", i), "a", corev1.PodSucceeded, int64(10000-i))
	}
	orphans, finished := garbage(pods, func(node string) bool { return node == "a" })
	if len(orphans) != 1 || orphans[0].Name != "orphan" {
		t.Errorf("orphans: %v", orphans)
	}
	if len(finished) != 2 || finished[0].Name != fmt.Sprintf("done-%d", maxFinished+1) {
		t.Errorf("finished: %d, want the 2 oldest", len(finished))
	}
}

func TestHalfDeleted(t *testing.T) {
	job := []string{batchv1.JobTrackingFinalizer}
	for name, tt := range map[string]struct {
		deleted    bool
		grace      int64
		node       string
		finalizers []string
		want       bool
	}{
		"waits for a peer":             {},
		"between the two writes":       {deleted: true, want: true},
		"so, by force on a peer":       {deleted: true, node: "a", want: true},
		"in its grace period":          {deleted: true, grace: 30, node: "a"},
		"kept by somebody's finalizer": {deleted: true, finalizers: []string{"example.com/keep"}},
		"a Job's without a peer":       {deleted: true, finalizers: job, want: true},
		"a Job's on a peer":            {deleted: true, finalizers: job, node: "a"},
	} {
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Finalizers: tt.finalizers}, Spec: corev1.PodSpec{NodeName: tt.node}}
		if tt.deleted {
			pod.DeletionTimestamp, pod.DeletionGracePeriodSeconds = new(metav1.Now()), &tt.grace
		}
		if got := len(halfDeleted([]*corev1.Pod{pod})) == 1; got != tt.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}

func TestStranded(t *testing.T) {
	node := func(name string, fenced bool) *corev1.Node {
		n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}}
		if fenced {
			n.Annotations = map[string]string{fence.Annotation: "true"}
		}
		return n
	}
	now := metav1.Now()
	pod := func(name, on string, evicted bool) *corev1.Pod {
		p := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: corev1.PodSpec{NodeName: on}}
		if evicted {
			p.DeletionTimestamp = &now
		}
		return p
	}
	nodes := []*corev1.Node{node("a", true), node("b", true), node("c", true), node("old", false)}
	pods := []*corev1.Pod{
		pod("db-0", "b", true), pod("db-1", "b", true), pod("web", "b", true), pod("db-tolerant", "b", false), pod("db-here", "a", true), pod("db-old", "old", true), pod("db-new", "", false),
	}
	once := func(p *corev1.Pod) bool { return strings.HasPrefix(p.Name, "db") }
	members := func(dead ...string) map[string]Member {
		all := map[string]Member{}
		for _, n := range nodes {
			all[n.Name] = Member{Liveness: Alive}
		}
		for _, name := range dead {
			all[name] = Member{Liveness: Dead}
		}
		return all
	}
	unheard := members()
	unheard["b"] = Member{Liveness: Unknown}
	for _, tt := range []struct {
		name    string
		members map[string]Member
		settled bool
		want    int // pods of b
	}{
		{"all live", members(), true, 0},
		{"one is dead", members("b"), false, 2},
		{"an earlier version does not stop its pods", members("old"), true, 0},
		{"the site has just got its power back", unheard, false, 0},
		{"and one machine stays off", unheard, true, 2},
	} {
		got := stranded(pods, VolumePeers(nodes, tt.members, tt.settled, time.Now()), once)
		if len(got["b"]) != tt.want || len(got) > min(tt.want, 1) {
			t.Errorf("%s: %v, want %d pods of b", tt.name, got, tt.want)
		}
	}
}

func TestEvictedAt(t *testing.T) {
	added := metav1.Now()
	node := &corev1.Node{Spec: corev1.NodeSpec{Taints: []corev1.Taint{{Key: corev1.TaintNodeUnreachable, Effect: corev1.TaintEffectNoExecute, TimeAdded: &added}}}}
	notReady := corev1.Toleration{Key: corev1.TaintNodeNotReady, Effect: corev1.TaintEffectNoExecute, TolerationSeconds: new(int64(300))}
	unreachable := corev1.Toleration{Key: corev1.TaintNodeUnreachable, Effect: corev1.TaintEffectNoExecute, TolerationSeconds: new(int64(5))}
	for name, tt := range map[string]struct {
		tolerations []corev1.Toleration
		want        time.Duration // 0: never
	}{
		"as admission has it":  {[]corev1.Toleration{notReady, unreachable}, 5 * time.Second},
		"of a DaemonSet":       {[]corev1.Toleration{{Key: corev1.TaintNodeUnreachable}}, 0},
		"everything, and more": {[]corev1.Toleration{{Operator: corev1.TolerationOpExists}, unreachable}, 0},
		"for ages":             {[]corev1.Toleration{{TolerationSeconds: new(int64(1 << 62))}}, 0},
	} {
		at, ever := evictedAt(&corev1.Pod{Spec: corev1.PodSpec{Tolerations: tt.tolerations}}, node)
		if ever != (tt.want > 0) || ever && at.Sub(added.Time) != tt.want {
			t.Errorf("%s: after %s, %t", name, at.Sub(added.Time), ever)
		}
	}
}
