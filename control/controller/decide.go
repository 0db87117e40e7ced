package controller

import (
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/node/placement"
)

// What a Node's conditions say when gossip has lost its peer. The reason is
// upstream's, which people and tools look for.
const (
	reasonUnknown  = "NodeStatusUnknown"
	messageUnknown = "this peer is unreachable: no other peer reaches it"
)

// agentConditions are those that only the node's agent can know.
func agentConditions() [4]corev1.NodeConditionType {
	return [...]corev1.NodeConditionType{
		corev1.NodeReady, corev1.NodeMemoryPressure, corev1.NodeDiskPressure, corev1.NodePIDPressure,
	}
}

// verdict is what should become of a Node. The zero value is: leave it as it is.
type verdict struct {
	remove bool // the peer has no record any more
	// conditions to set; nil: no change.
	conditions []corev1.NodeCondition
	// taints to set instead of the present ones, if retaint.
	taints  []corev1.Taint
	retaint bool
	// silence says that the node's pods cannot be Ready, because nobody can know it.
	silence bool
	// unfit says that its peer lives, so that a [triage] decides about each pod.
	unfit bool
	// mute says that its peer is back in gossip, but its agent has not reported in time.
	mute bool
}

// tenure is the time of this leader.
type tenure struct {
	began  time.Time
	settle time.Duration // see [Config.Settle]
}

// decide is the whole of node health: a pure function of what is seen.
//
// A node's peer that is dead makes all its conditions Unknown; the taints follow
// from the conditions, as upstream's node lifecycle controller has them, so a
// node that returns is used again as soon as its agent says Ready. While fewer
// than a majority of the voters live, nothing is held against a node: it is this
// peer that is cut off, and its term is about to end.
func decide(nodes []*corev1.Node, members map[string]Member, t tenure, now time.Time) map[string]verdict {
	verdicts := map[string]verdict{}
	if len(members) == 0 {
		return verdicts
	}
	majority := mostVotersLive(members)
	refuge := slices.ContainsFunc(nodes, func(n *corev1.Node) bool {
		return status(n.Status.Conditions, corev1.NodeReady) == corev1.ConditionTrue
	})
	for _, node := range nodes {
		member, known := members[node.Name]
		switch {
		case !known && !ofPeer(node):
			verdicts[node.Name] = retaint(node, wanted(node, node.Status.Conditions), now)
		case !known:
			// What a minority does not know of may well be a peer that the majority took in.
			verdicts[node.Name] = verdict{remove: majority}
		case member.Liveness == Alive,
			member.Restarting && status(node.Status.Conditions, corev1.NodeReady) != corev1.ConditionUnknown:
			v := retaint(node, ofLiving(node, member, refuge, now), now)
			v.mute = slices.ContainsFunc(v.taints, unreachable)
			verdicts[node.Name] = v
		case member.Liveness == Unknown && now.Sub(t.began) < t.settle, !majority:
			// Wait and see.
		case member.Liveness == Unknown: // it has been unreachable all the while, and that counts against tolerations
			verdicts[node.Name] = lost(node, member, t.began)
		default:
			verdicts[node.Name] = lost(node, member, now)
		}
	}
	return verdicts
}

// ofPeer tells the Node of a peer, present or former, from one that somebody else made and looks after: KWOK,
// virtual-kubelet, Cluster API.
func ofPeer(node *corev1.Node) bool {
	return strings.HasSuffix(node.Status.NodeInfo.KubeletVersion, "+rookery")
}

// mostVotersLive tells whether gossip sees a quorum.
func mostVotersLive(members map[string]Member) bool {
	voters, alive := 0, 0
	for _, m := range members {
		if m.Replica {
			continue
		}
		if voters++; m.Liveness == Alive || m.Unfit != "" {
			alive++
		}
	}
	return 2*alive > voters
}

// ofLiving are the taints of a node whose peer lives. Without a refuge, a node that is ready, it keeps its pods.
func ofLiving(node *corev1.Node, m Member, refuge bool, now time.Time) []corev1.Taint {
	taints := wanted(node, node.Status.Conditions)
	closed := corev1.Taint{Key: corev1.TaintNodeNotReady, Effect: corev1.TaintEffectNoSchedule}
	if (m.Recovering || m.Restarting) && !slices.Contains(taints, closed) {
		taints = append(taints, closed)
	}
	spared := m.Recovering || lostLately(node, now)
	return slices.DeleteFunc(taints, func(t corev1.Taint) bool {
		return (spared || !refuge && t.Key == corev1.TaintNodeNotReady) && t.Effect == corev1.TaintEffectNoExecute
	})
}

// restartTime is how long a daemon may take from its end until its agent reports again. A slow machine is back in
// gossip long before. It counts from the first loss, so a daemon that keeps crashing gains no more.
const restartTime = 20 * time.Second

// lostLately tells whether a node became Unknown within restartTime, and still is.
func lostLately(node *corev1.Node, now time.Time) bool {
	return slices.ContainsFunc(node.Status.Conditions, func(c corev1.NodeCondition) bool {
		return c.Type == corev1.NodeReady && c.Status == corev1.ConditionUnknown &&
			now.Sub(c.LastTransitionTime.Time).Abs() < restartTime
	})
}

// lost is the verdict on a node whose peer has been dead or unfit since that time.
func lost(node *corev1.Node, m Member, since time.Time) verdict {
	message := messageUnknown
	if m.Unfit != "" {
		message = "this peer cannot do its work: " + m.Unfit
	}
	conditions := slices.Clone(node.Status.Conditions)
	changed := false
	for _, kind := range agentConditions() {
		i := slices.IndexFunc(conditions, func(c corev1.NodeCondition) bool { return c.Type == kind })
		if i < 0 {
			conditions = append(conditions, corev1.NodeCondition{Type: kind})
			i = len(conditions) - 1
		}
		c := &conditions[i]
		if c.Status == corev1.ConditionUnknown {
			continue
		}
		c.Status, c.Reason, c.Message, c.LastTransitionTime = corev1.ConditionUnknown, reasonUnknown, message, metav1.NewTime(since)
		changed = true
	}
	unfit := m.Unfit != ""
	v := retaint(node, slices.DeleteFunc(wanted(node, conditions), func(t corev1.Taint) bool {
		return unfit && t.Effect == corev1.TaintEffectNoExecute
	}), since)
	v.silence, v.unfit = true, unfit
	if changed {
		v.conditions = conditions
	}
	return v
}

// retaint compares the taints that node health owns with those that there should be.
func retaint(node *corev1.Node, want []corev1.Taint, now time.Time) verdict {
	var taints []corev1.Taint
	changed := false
	for _, taint := range node.Spec.Taints {
		i := slices.IndexFunc(want, func(w corev1.Taint) bool { return taint.MatchTaint(&w) })
		switch {
		case i >= 0:
			want = slices.Delete(want, i, i+1)
			taints = append(taints, taint)
		case owned(taint):
			changed = true
		default:
			taints = append(taints, taint)
		}
	}
	for _, taint := range want {
		if taint.Effect == corev1.TaintEffectNoExecute {
			// tolerationSeconds count from here.
			added := metav1.NewTime(now)
			taint.TimeAdded = &added
		}
		taints, changed = append(taints, taint), true
	}
	return verdict{taints: taints, retaint: changed}
}

// wanted are the taints that follow from a node's conditions and from its being cordoned.
func wanted(node *corev1.Node, conditions []corev1.NodeCondition) []corev1.Taint {
	var taints []corev1.Taint
	add := func(key string, effects ...corev1.TaintEffect) {
		for _, effect := range effects {
			taints = append(taints, corev1.Taint{Key: key, Effect: effect})
		}
	}
	switch status(conditions, corev1.NodeReady) {
	case corev1.ConditionTrue:
	case corev1.ConditionUnknown:
		add(corev1.TaintNodeUnreachable, corev1.TaintEffectNoSchedule, corev1.TaintEffectNoExecute)
	default: // False, or not said yet
		add(corev1.TaintNodeNotReady, corev1.TaintEffectNoSchedule, corev1.TaintEffectNoExecute)
	}
	const pressure = corev1.TaintEffectPreferNoSchedule // it only makes a peer the last choice
	for _, p := range [...]struct {
		kind   corev1.NodeConditionType
		key    string
		effect corev1.TaintEffect
	}{
		{corev1.NodeMemoryPressure, corev1.TaintNodeMemoryPressure, pressure},
		{corev1.NodeDiskPressure, corev1.TaintNodeDiskPressure, pressure},
		{corev1.NodePIDPressure, corev1.TaintNodePIDPressure, pressure},
		{corev1.NodeNetworkUnavailable, corev1.TaintNodeNetworkUnavailable, corev1.TaintEffectNoSchedule},
		{placement.TrialFailed, placement.TaintTrialFailed, corev1.TaintEffectNoSchedule},
	} {
		if status(conditions, p.kind) == corev1.ConditionTrue {
			add(p.key, p.effect)
		}
	}
	if node.Spec.Unschedulable {
		add(corev1.TaintNodeUnschedulable, corev1.TaintEffectNoSchedule)
	}
	return taints
}

// owned tells the taints that node health sets and removes from those of users.
func owned(t corev1.Taint) bool {
	switch t.Key {
	case corev1.TaintNodeUnreachable, corev1.TaintNodeNotReady:
		return t.Effect == corev1.TaintEffectNoSchedule || t.Effect == corev1.TaintEffectNoExecute
	case corev1.TaintNodeMemoryPressure, corev1.TaintNodeDiskPressure, corev1.TaintNodePIDPressure:
		return t.Effect != corev1.TaintEffectNoExecute
	case corev1.TaintNodeNetworkUnavailable, corev1.TaintNodeUnschedulable, placement.TaintTrialFailed:
		return t.Effect == corev1.TaintEffectNoSchedule
	}
	return false
}

// status of a condition; empty if it is not there.
func status(conditions []corev1.NodeCondition, kind corev1.NodeConditionType) corev1.ConditionStatus {
	for _, c := range conditions {
		if c.Type == kind {
			return c.Status
		}
	}
	return ""
}
