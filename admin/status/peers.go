package status

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/internal/host/fitness"
)

func (f Facts) quorum() []adminwire.Problem {
	if f.Status.Quorum {
		return nil
	}
	p := adminwire.Problem{
		ID: adminwire.QuorumID, Severity: adminwire.Critical, Patience: electionTime,
		What: "there is no quorum: nothing can be changed, and pods that must not run twice are paused",
		Do: "start or reconnect the missing peers; the cluster recovers when a majority is back. " +
			"If they are lost for good: `rookery recover`. If the cluster was restored from a backup meanwhile, do neither: " +
			"stop the old cluster's peers. If the machines have new addresses and are not on one LAN: " +
			"set `join: HOST` to one of them in the configuration of the others, and restart those",
	}
	if other := LeftBehind(f.Status); other != "" {
		p.What = fmt.Sprintf("%s receives no updates from the cluster, so what it shows may be stale; the other peers work",
			f.Status.Peer)
		p.Do = "run commands on " + other + " until this peer is repaired"
	}
	if missing := f.Status.Missing; len(missing) > 0 {
		p.What += "; missing: " + strings.Join(missing, ", ")
		if !slices.ContainsFunc(missing, func(name string) bool { return !f.Announced[name] }) {
			p.Patience = rebootTime
		}
	}
	return []adminwire.Problem{p}
}

func (f Facts) peers() (all []adminwire.Problem) {
	for _, peer := range f.Status.Peers {
		if peer.Off {
			all = append(all, switchedOff(peer))
		}
		if peer.SwitchedOff() {
			continue
		}
		away := adminwire.Problem{ID: adminwire.PeerID(peer.Name, adminwire.Away)}
		if f.Announced[peer.Name] {
			away.Patience = rebootTime
		}
		switch peer.State {
		case adminapi.Dead, adminapi.Left:
			away.What = fmt.Sprintf("peer %s (%s) does not answer", peer.Name, peer.Address)
			if away.Do = "check its power, cable and `systemctl status rookery`"; f.Announced[peer.Name] {
				away.Do = "switch it on again, or run `systemctl start rookery` there"
			}
			if peer.Restarting {
				away.What += ": its daemon was stopped, and its pods run on for up to 90 s"
				away.Do = "wait for its restart, or run `systemctl start rookery` there"
			}
			if f.Status.Quorum {
				away.Do += "; if it is gone for good: `rookery peers remove " + peer.Name + "`"
			}
			all = append(all, away)
		case adminapi.Joining:
			if f.Now.Sub(peer.Joined) >= adminapi.JoinTime { // so this daemon has only just started
				away.What = fmt.Sprintf("peer %s (%s) has not answered yet", peer.Name, peer.Address)
				away.Do = "ask again in a few seconds"
				all = append(all, away)
			}
		case adminapi.Suspect:
			away.What, away.Do = fmt.Sprintf("peer %s answers only intermittently",
				peer.Name), "if this lasts, check its cable or Wi-Fi, and its load"
			all = append(all, away)
		}
		if peer.Fault.Ability != "" {
			all = append(all, f.unfit(peer))
		}
		if peer.DiskFull {
			all = append(all, fullDisk(peer))
		}
		if peer.Outdated {
			all = append(all, adminwire.Problem{
				ID: adminwire.PeerID(peer.Name, "version"),
				What: fmt.Sprintf("peer %s has rookery %s, which is too old to work beside this version: its pods and volumes "+
					"are not protected", peer.Name, peer.Version),
				Do: fmt.Sprintf("install the version of the other peers on %s (`rookery peers` lists them)", peer.Name),
			})
		}
	}
	return all
}

// fullDisk says what becomes of a peer whose disk is nearly full.
func fullDisk(peer adminapi.PeerInfo) adminwire.Problem {
	means := "it hands over leadership, and stops receiving the cluster's changes if the disk fills up"
	if peer.Role == adminapi.Leader {
		means = "no other peer can take over as leader; when 16 MB are left, changes of the cluster begin to fail"
	}
	return adminwire.Problem{
		ID: adminwire.PeerID(peer.Name, "disk"), Severity: adminwire.Critical,
		What: fmt.Sprintf("the disk of peer %s, which has its data directory, is nearly full: %s", peer.Name, means),
		Do: fmt.Sprintf("free space on %s until `df -h` shows at least 128 MB for that disk; "+
			"it recovers a minute later", peer.Name),
	}
}

// nodes compares the peers that live with their Nodes: each is to have one that takes pods.
func (f Facts) nodes() (all []adminwire.Problem) {
	for _, peer := range f.Status.Peers {
		if peer.State != adminapi.Alive || peer.Witness || peer.Fitness == fitness.Unfit {
			continue
		}
		p := adminwire.Problem{ID: adminwire.PeerID(peer.Name, "node"), Early: adminwire.Hidden, Do: adminwire.ReadLog(peer.Name)}
		i := slices.IndexFunc(f.Nodes, func(n *corev1.Node) bool { return n.Name == peer.Name })
		if i < 0 {
			p.What = fmt.Sprintf("peer %s has no Node, and so gets no pods", peer.Name)
			all = append(all, p)
			continue
		}
		if ready := readiness(f.Nodes[i]); ready.Status != corev1.ConditionTrue {
			p.What, p.Patience = reasoned("peer "+peer.Name+" is not ready, and gets no pods", ready.Reason, ready.Message), busyTime
			if ready.Reason == "ContainerEngineUnavailable" {
				p.ID = adminwire.PeerID(peer.Name, "podman") // the peer says it better, if it can
			}
			all = append(all, p)
		}
		if f.Nodes[i].Spec.Unschedulable && !peer.Off {
			all = append(all, adminwire.Problem{
				ID: adminwire.PeerID(peer.Name, "cordoned"), Severity: adminwire.Remark,
				What: fmt.Sprintf("peer %s is cordoned: it gets no new pods", peer.Name), Do: "`rookery uncordon " + peer.Name + "`",
				Cure: adminwire.Cure{Action: adminwire.CureUncordon, Label: "Uncordon"},
			})
		}
	}
	return all
}

// readiness is the condition Ready of a Node; zero if it has none.
func readiness(node *corev1.Node) (ready corev1.NodeCondition) {
	if i := slices.IndexFunc(node.Status.Conditions, func(c corev1.NodeCondition) bool { return c.Type == corev1.NodeReady }); i >= 0 {
		ready = node.Status.Conditions[i]
	}
	return ready
}

// voters says that the cluster would have no quorum after the loss of one peer, although all are there.
func (f Facts) voters() []adminwire.Problem {
	peers := f.Status.Peers
	p := adminwire.Problem{ID: "survival/quorum"}
	switch len(peers) {
	case 1:
		p.Severity, p.What = adminwire.Remark, "this site is one machine: nothing here survives its loss"
		p.See, p.Do = adminwire.SeeBackups, "back up to another machine with `rookery backup schedule DESTINATION`; "+
			"`rookery token create` prints how to add machines"
	case 2:
		p.Early, p.Patience = adminwire.Remark, longTime
		p.What = "this site has two peers: if the one that votes is lost, nothing can be changed and no pod is moved"
		p.Do = "add a third peer; a very small machine is enough as a witness (`rookery up --witness`)"
		if slices.ContainsFunc(f.Nodes, func(n *corev1.Node) bool { return accepted(n) }) {
			p.Severity = adminwire.Remark
		}
	default:
		return nil
	}
	return []adminwire.Problem{p}
}
