package eviction

import (
	"slices"

	v1 "k8s.io/api/core/v1"
)

// Candidate is a running pod, as [Plan] has to know it.
type Candidate struct {
	Pod   *v1.Pod
	Usage *Usage // nil: it could not be measured
	// KeepsFiles says that its containers' writable layers are the user's data, as under Docker.
	KeepsFiles bool
}

// Plan returns the pods that may be stopped for a threshold, each list in the order of [Rank]. Stopping one of holders
// frees what is short. Stopping one of others does not, so it may only be moved to a peer where its successor can start.
// Both are empty while enough is left. oneDisk is as for [Rank].
func Plan(t Threshold, left Observation, candidates []Candidate, oneDisk bool) (holders, others []Candidate) {
	missing := t.Missing(left)
	if missing <= 0 {
		return nil, nil
	}
	ranked := rankCandidates(t, candidates, oneDisk)
	held, together := map[*v1.Pod]int64{}, int64(0)
	for _, c := range ranked {
		if c.Usage == nil || c.KeepsFiles && t.Stop != (Value{}) { // only a user's own disk threshold deletes such files
			continue
		}
		if used, _ := t.of(c.Pod, *c.Usage, oneDisk); used >= t.meaningful(left.Capacity) {
			held[c.Pod], together = used, together+used
		}
	}
	for _, c := range ranked {
		// It helps if the holders together can end the shortage, or if it alone doubles what is left.
		if used, holds := held[c.Pod]; holds && (together >= missing || used >= left.Available) {
			holders = append(holders, c)
		} else if !c.KeepsFiles {
			others = append(others, c)
		}
	}
	return holders, others
}

// Missing returns how much has to be freed until no pod is stopped for the threshold; 0 or less: none is.
func (t Threshold) Missing(left Observation) int64 {
	return t.StopsAt(left.Capacity) + t.Reclaim.Of(left.Capacity) - left.Available
}

// meaningful returns the least that a pod has to hold to be blamed for a shortage. Where no pod holds as much memory,
// the kernel's OOM killer decides, as under Docker.
func (t Threshold) meaningful(capacity int64) int64 {
	quarter := t.StopsAt(capacity) / 4
	switch t.Resource() {
	case v1.ResourceMemory:
		return min(max(capacity/20, 32<<20), 256<<20)
	case v1.ResourceEphemeralStorage:
		return min(max(quarter, 1<<20), 256<<20)
	case inodes:
		return min(max(quarter, 100), 10_000)
	}
	return min(max(quarter, 50), 500)
}

// rankCandidates returns those that are not critical, in the order of [Rank].
func rankCandidates(t Threshold, candidates []Candidate, oneDisk bool) (ranked []Candidate) {
	byPod := map[*v1.Pod]Candidate{}
	var pods []*v1.Pod
	for _, c := range candidates {
		byPod[c.Pod], pods = c, append(pods, c.Pod)
	}
	pods = slices.DeleteFunc(pods, Critical)
	Rank(t, pods, oneDisk, func(pod *v1.Pod) (Usage, bool) {
		if u := byPod[pod].Usage; u != nil {
			return *u, true
		}
		return Usage{}, false
	})
	for _, pod := range pods {
		ranked = append(ranked, byPod[pod])
	}
	return ranked
}

// Low reports whether a disk's signal is near its thresholds, so that a person should make room: below a third more
// than any of them, and for bytes also below a fifth of the disk or 4 GiB, whichever is less.
func Low(thresholds []Threshold, signal Signal, left Observation) bool {
	least := int64(0)
	if signal == NodeFSAvailable || signal == ImageFSAvailable {
		least = min(left.Capacity/5, 2*pressureBytes)
	}
	for _, t := range thresholds {
		if t.Signal == signal {
			least = max(least, t.Value.Of(left.Capacity)/3*4)
		}
	}
	return left.Capacity > 0 && left.Available < least
}
