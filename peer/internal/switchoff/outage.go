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

	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/drain"
	"github.com/rundigitalplatform/rookery/internal/placement/inventory"
	"github.com/rundigitalplatform/rookery/internal/wire/adminwire"
	"github.com/rundigitalplatform/rookery/peer/admin"
	"github.com/rundigitalplatform/rookery/peer/caller"
)

// outage says what would stop with some peers, or with this one if none is named. With cordoned, the quorum cannot
// count on cordoned peers either: people drain one after the other, and then stop them all.
func (s Site) outage(ctx context.Context, names []string, cordoned bool) (o adminwire.Outage, _ error) {
	peers := s.Peers()
	if self := slices.IndexFunc(peers, func(p admin.PeerInfo) bool { return p.Self }); len(names) == 0 && self >= 0 {
		names = []string{peers[self].Name}
	}
	if err := allKnown(peers, names); err != nil {
		return o, caller.Errorf(http.StatusNotFound, "%w", err)
	}
	state, err := s.read(ctx)
	if err != nil {
		return o, err
	}
	going := slices.Clone(names)
	for i, node := range state.Nodes {
		if slices.Contains(names, node.Name) {
			state.Nodes[i].Spec.Unschedulable = true
		} else if cordoned && node.Spec.Unschedulable {
			going = append(going, node.Name)
		}
	}
	var fenced []string
	pauses := false
	for _, pod := range state.Pods {
		if pod.Status.Phase != corev1.PodRunning || !s.NeedsLease(&pod) {
			continue
		}
		if pauses = true; slices.Contains(names, pod.Spec.NodeName) {
			fenced = append(fenced, pod.Namespace+"/"+pod.Name)
		}
	}
	if len(fenced) > 0 {
		within := "90 s"
		if records, err := s.Registry.Peers(); err != nil {
			return o, err
		} else if slices.ContainsFunc(records, cluster.Peer.PredatesRestarts) {
			within = "10 s (90 s once all peers are upgraded)"
		}
		o.Fenced = fmt.Sprintf("These pods are paused unless the daemon is back within %s: %s. To move them first: "+
			"`rookery drain %s --ignore-daemonsets`.", within, few(fenced), strings.Join(names, " "))
	}
	o.Quorum = lostQuorum(peers, going, pauses)
	o.Pauses = pauses && o.Quorum != ""
	o.Stranded, err = stranded(state, names)
	return o, err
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
func lostQuorum(peers []admin.PeerInfo, going []string, pauses bool) string {
	var needed, left []string
	voters, living, cure := 0, 0, true
	for _, p := range peers {
		goes := slices.Contains(going, p.Name)
		if votes(p) {
			voters++
		}
		if answers(p) && votes(p) {
			if living++; goes {
				needed, cure = append(needed, p.Name), cure && !p.Witness
			}
		}
		if answers(p) && !goes && !p.Witness && !p.Off {
			left = append(left, p.Name)
		}
	}
	if len(left) == 0 || 2*living <= voters || 2*(living-len(needed)) > voters {
		return ""
	}
	text := fmt.Sprintf("Stopping %s leaves %s without a quorum: nothing can be changed", strings.Join(needed, " and "), few(left))
	if pauses {
		text += ", and pods of StatefulSets or with replicated volumes are paused"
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
