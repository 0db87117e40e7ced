package switchoff

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/reply"
	"github.com/rundigitalplatform/rookery/control/drain"
	"github.com/rundigitalplatform/rookery/node/placement/inventory"
)

// outage says what would stop with some peers, or with this one if none is named. The site cannot count on those that
// are stopping either, nor, with cordoned, on cordoned ones: people drain one after the other, and then stop them all.
func (s Site) outage(ctx context.Context, names, stopping []string, cordoned bool) (o adminwire.Outage, _ error) {
	peers := s.Peers()
	if self := slices.IndexFunc(peers, func(p adminapi.PeerInfo) bool { return p.Self }); len(names) == 0 && self >= 0 {
		names = []string{peers[self].Name}
	}
	if err := allKnown(peers, names); err != nil {
		return o, reply.Errorf(http.StatusNotFound, "%w", err)
	}
	state, err := s.read(ctx)
	if err != nil {
		return o, err
	}
	going := slices.Concat(names, stopping)
	for i, node := range state.Nodes {
		if slices.Contains(going, node.Name) {
			state.Nodes[i].Spec.Unschedulable = true
		} else if cordoned && node.Spec.Unschedulable {
			going = append(going, node.Name)
		}
	}
	own := func(pod *corev1.Pod) bool { return slices.Contains(names, pod.Spec.NodeName) }
	paused := running(state, s.NeedsLease)
	o.Quorum = lostQuorum(peers, going, paused)
	o.Pauses = len(paused) > 0 && o.Quorum != ""
	if o.Quorum != "" && len(stopping) > 0 {
		o.Quorum = fmt.Sprintf("Also stopping, or not answering: %s. %s", few(stopping), o.Quorum)
	}
	quorum := hasQuorum(peers, stopping)
	o.Fenced = fenced(running(state, func(pod *corev1.Pod) bool { return own(pod) && s.NeedsLease(pod) }), names, quorum)
	if all := running(state, own); !quorum && len(all) > 0 {
		o.Stranded = "Without a quorum no other peer can take these pods, so they stay down: " + few(all) + "."
		return o, nil
	}
	o.Stranded, err = stranded(state, names)
	return o, err
}

// running names the pods that run or are paused, and match.
func running(state drain.State, match func(*corev1.Pod) bool) (names []string) {
	for _, pod := range state.Pods {
		if pod.Status.Phase == corev1.PodRunning && match(&pod) {
			names = append(names, pod.Namespace+"/"+pod.Name)
		}
	}
	return names
}

// fenced is [adminwire.Outage.Fenced]. The longer lease of a restart takes a quorum.
func fenced(pods, peers []string, quorum bool) string {
	if len(pods) == 0 {
		return ""
	}
	if !quorum {
		return "These pods are paused until the daemon is back and has a quorum: " + few(pods) + "."
	}
	return fmt.Sprintf("These pods are paused unless the daemon is back within 90 s: %s. To move them first: "+
		"`rookery drain %s --ignore-daemonsets`.", few(pods), strings.Join(peers, " "))
}

// hasQuorum tells whether most voters answer, not counting those that are going.
func hasQuorum(peers []adminapi.PeerInfo, going []string) bool {
	lead := 0
	for _, p := range peers {
		if votes(p) && answers(p) && !slices.Contains(going, p.Name) {
			lead++
		} else if votes(p) {
			lead--
		}
	}
	return lead > 0
}

// read returns what this peer has, also without a quorum.
func (s Site) read(ctx context.Context) (state drain.State, err error) {
	core, local := s.API.CoreV1(), metav1.ListOptions{ResourceVersion: "0"}
	nodes, err1 := core.Nodes().List(ctx, local)
	pods, err2 := core.Pods(metav1.NamespaceAll).List(ctx, local)
	volumes, err3 := core.PersistentVolumes().List(ctx, local)
	if err := cmp.Or(err1, err2, err3); err != nil {
		return state, fmt.Errorf("read what runs: %w", err)
	}
	state = drain.State{Nodes: nodes.Items, Pods: pods.Items, Volumes: volumes.Items}
	var all []*corev1.Pod
	for i := range state.Pods {
		all = append(all, &state.Pods[i])
	}
	state.Devices, err = inventory.Read(ctx, s.API.ResourceV1(), all)
	return state, err
}

// lostQuorum is [adminwire.Outage.Quorum]. It is empty too if there is no quorum now, or no peer would be left to miss it.
func lostQuorum(peers []adminapi.PeerInfo, going, paused []string) string {
	var needed, left []string
	cure := true
	for _, p := range peers {
		goes := slices.Contains(going, p.Name)
		if answers(p) && votes(p) && goes {
			needed, cure = append(needed, p.Name), cure && !p.Witness
		}
		if answers(p) && !goes && !p.Witness && !p.Off {
			left = append(left, p.Name)
		}
	}
	if len(left) == 0 || !hasQuorum(peers, nil) || hasQuorum(peers, going) {
		return ""
	}
	text := fmt.Sprintf("Stopping %s leaves %s without a quorum: nothing can be changed", strings.Join(needed, " and "), few(left))
	if len(paused) > 0 {
		text += ", and these pods are paused: " + few(paused)
	}
	if !cure {
		return text + ". Bring the missing peers back first."
	}
	return fmt.Sprintf("%s. To keep the site working, first run `rookery drain %s --off --ignore-daemonsets`.",
		text, strings.Join(needed, " "))
}

// stranded is [adminwire.Outage.Stranded].
func stranded(state drain.State, names []string) (string, error) {
	var pods []string
	for _, node := range state.Nodes {
		if !slices.Contains(names, node.Name) {
			continue
		}
		plan, err := drain.Look(&node, nil, state, nil)
		if err != nil {
			return "", err
		}
		for _, pod := range plan.Pods {
			if pod.Down {
				pods = append(pods, fmt.Sprintf("%s/%s (%s)", pod.Namespace, pod.Name, pod.Why))
			}
		}
	}
	if len(pods) == 0 {
		return "", nil
	}
	return "These pods stay down until their machine takes pods again, or another one can: " + few(pods) + ".", nil
}

func few(all []string) string {
	const most = 5
	if len(all) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(all[:most], ", "), len(all)-most)
	}
	return strings.Join(all, ", ")
}
