package peer

import (
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/node/fence"
)

// boundFolders implements [fence.Config.Folders].
func boundFolders(p *Peer) func() ([]fence.Folder, bool) {
	runDir := folder.Machine(p.cfg.DataDir).RunDir()
	return func() (all []fence.Folder, known bool) {
		bound, known := p.volumes.Binder.Bound(podsByClaim(p))
		for _, b := range bound {
			all = append(all, fence.Folder{RunDir: runDir, Name: b.Anchor, Claim: b.Claim, Fenced: b.Fenced})
		}
		return all, known
	}
}

// podsByClaim are the pods that have or await each NAMESPACE/NAME; nil: they are not known. It is empty on a peer without
// bind mounts, which is asked every two seconds too.
func podsByClaim(p *Peer) map[string][]*corev1.Pod {
	pods := map[string][]*corev1.Pod{}
	add := func(pod *corev1.Pod, refs []string, _ bool) {
		for _, ref := range refs {
			claim := claimref.Key(ref, pod.Namespace)
			pods[claim] = append(pods[claim], pod)
		}
	}
	if len(p.volumes.Binder.Volumes()) > 0 && !p.agent.ClaimUsers(add) {
		return nil
	}
	return pods
}

// pausedFolders reports the folders that the guard has paused.
func pausedFolders(p *Peer) func() []adminwire.Problem {
	return func() []adminwire.Problem {
		problem := func(what, do string) []adminwire.Problem {
			return []adminwire.Problem{adminwire.OnPeer(p.id.Name(), "folders/paused", adminwire.Warning, what, do)}
		}
		pause, err := p.machine.Freezer.FolderPause()
		if err != nil {
			return problem(fmt.Sprintf("it is not known whether live folders are paused: %v", err),
				"see the log in "+fence.Dir(p.cfg.DataDir))
		} else if len(pause.Folders) == 0 {
			return nil
		}
		var claims []string
		for _, f := range pause.Folders {
			claims = append(claims, f.Claim)
		}
		what := fmt.Sprintf("the live folders of %s take no writes, because this peer has lost contact with the majority "+
			"or is unfit, and a failover would lose them", strings.Join(p.volumes.Survey.Aliases().AllIn("", claims), ", "))
		if pause.Programs != "" {
			what += "; these programs have files open for writing, and are paused: " + pause.Programs
		}
		if pause.Failure != "" {
			what += "; this has failed: " + pause.Failure
		}
		return problem(what, "reconnect or repair this peer: the programs then go on, or are ended if the volume has "+
			"failed over. To go on without the cluster, run `rookery down --folders`")
	}
}
