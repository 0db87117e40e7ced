package rebalance

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/claimref"
	"github.com/rundigitalplatform/rookery/api/folder"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/internal/window"
	"github.com/rundigitalplatform/rookery/node/placement"
	"github.com/rundigitalplatform/rookery/volume"
)

const (
	// windowAnnotation of a workload may name the times at which it is restarted unasked.
	windowAnnotation = "rookery.io/image-updates"
	// returnPause is how long a return waits that could not begin.
	returnPause = 30 * time.Second
	// lastRetry is the longest time between two returns of a project that does not stay.
	lastRetry = 7 * 24 * time.Hour
)

// Return is the move of a claim to the peer of its live folder, with all that is used together with it.
type Return struct {
	Namespace, Claim, To string

	claims []string // of its group, as NAMESPACE/NAME
}

// attempts are the returns of a claim since its folder's node has arrived.
type attempts struct {
	begun int
	next  time.Time
}

// Begun takes note that a return has become an operation. Each restarts pods, so the next ones come ever later.
func (l *Leader) Begun(r *Return) {
	returns := l.nodes[r.To].returns
	for _, key := range r.claims {
		begun := returns[key].begun
		returns[key] = attempts{begun + 1, l.now.Add(backoff.Delay(begun, retryAfter, lastRetry))}
	}
}

// nextReturn is nil unless one may begin now, for which the leader has to be free. away: some volume is to return.
func (l *Leader) nextReturn(c *cluster, free bool) (next *Return, away bool) {
	var due []*Return
	var moving []*corev1.Pod
	for _, claim := range c.Claims {
		pv, to := c.volume(claim.Spec.VolumeName), folderPeer(claim)
		node := l.nodes[to]
		if l.after == 0 || node == nil || pv == nil || volume.Kind(pv) != volume.KindReplicated || volume.Home(pv) == to {
			continue
		}
		key := claim.Namespace + "/" + claim.Name
		if pv.Annotations[folder.MovedFromAnnotation] == to {
			delete(node.returns, key) // the last one has not failed: a user has ended it
			continue
		}
		away, free = true, free && pv.Annotations[volume.TargetAnnotation] != to // one at a time
		settled := l.lasted(fmt.Sprint("away ", key, " ", volume.Home(pv), " ", node.token), l.after)
		if settled && l.reached(node.returns[key].next) {
			due = append(due, &Return{Namespace: claim.Namespace, Claim: claim.Name, To: to})
		}
	}
	slices.SortFunc(due, func(a, b *Return) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Claim, b.Claim))
	})
	for _, r := range due {
		var pods []*corev1.Pod
		if r.claims, pods = c.groupOf(r.Namespace + "/" + r.Claim); !c.volumesMayReturn(r) || !l.podsMayReturn(c, pods, r.To) {
			continue
		}
		if free && next == nil {
			next, moving = r, pods
		}
	}
	if next != nil {
		returns, pause := l.nodes[next.To].returns, returnPause
		losesFiles := slices.ContainsFunc(moving, func(pod *corev1.Pod) bool { return c.losesFiles(pod) != nil })
		if losesFiles { // that usually lasts, and each look is a request to a peer
			pause = max(pause, l.after)
		}
		for _, key := range next.claims {
			returns[key] = attempts{returns[key].begun, l.now.Add(pause)}
		}
		l.reached(l.now.Add(time.Second)) // for the others, if this one is refused
		if losesFiles || c.lacks(moving...) != nil {
			return nil, away
		}
	}
	return next, away
}

// folderPeer is "" unless a claim's folder is attached.
func folderPeer(claim *corev1.PersistentVolumeClaim) string {
	if f := folder.StatusOf(claim); f.State == folder.Attached {
		return f.Peer
	}
	return ""
}

// groupOf returns the claims and the pods that are connected to a claim by replicated volumes.
func (c *cluster) groupOf(claim string) (claims []string, pods []*corev1.Pod) {
	seen := map[string]bool{}
	for next := []string{claim}; len(next) > 0; next = next[1:] {
		if _, pv := c.claim(next[0]); seen[next[0]] || pv == nil || volume.Kind(pv) != volume.KindReplicated {
			continue
		}
		seen[next[0]] = true
		namespace, name := claimref.Split(next[0], "")
		for _, pod := range c.pods {
			if claimref.Uses(pod, namespace, name) && !slices.Contains(pods, pod) {
				pods = append(pods, pod)
				for _, ref := range claimref.All(pod, pod.Namespace) {
					next = append(next, claimref.Key(ref, pod.Namespace))
				}
			}
		}
	}
	return slices.Sorted(maps.Keys(seen)), pods
}

// claim finds one by NAMESPACE/NAME, and its volume. Either may be nil.
func (c *cluster) claim(key string) (*corev1.PersistentVolumeClaim, *corev1.PersistentVolume) {
	namespace, name := claimref.Split(key, "")
	claim := find(c.Claims, func(o *corev1.PersistentVolumeClaim) bool { return o.Namespace == namespace && o.Name == name })
	if claim == nil || claim.DeletionTimestamp != nil {
		return claim, nil
	}
	return claim, c.volume(claim.Spec.VolumeName)
}

// volumesMayReturn is false for a group with folders on several peers, which would go back and forth.
func (c *cluster) volumesMayReturn(r *Return) bool {
	return len(r.claims) > 0 && !slices.ContainsFunc(r.claims, func(key string) bool {
		claim, pv := c.claim(key)
		return cmp.Or(folderPeer(claim), r.To) != r.To || pv.Annotations[folder.MovedFromAnnotation] == r.To ||
			!open(c.nodes[volume.Home(pv)]) || volume.Busy(pv, "") != nil || volume.CatchingUp(pv, r.To) ||
			slices.Contains(volume.RecordOf(pv, nil).Refusing, r.To)
	})
}

// podsMayReturn asks about every pod, so that their timers run side by side.
func (l *Leader) podsMayReturn(c *cluster, pods []*corev1.Pod, to string) bool {
	site, may := placement.NewSite(c.Nodes, c.pods), true
	for _, pod := range pods {
		w := c.workloads[ownerOf(pod)]
		if fixed(pod, w) != "" {
			return false
		}
		may = l.isCalm(pod) && l.inWindow(w) && c.busy(pod, w) == "" && c.startsOn(site, pod, to) == nil && may
		site.Move(pod, to)
	}
	return may
}

func (l *Leader) inWindow(w *workload) bool {
	times, err := window.Parse(w.GetAnnotations()[windowAnnotation])
	return err != nil || l.reached(times.Next(l.now)) // "never" is about images alone
}
