package rollout

import (
	"cmp"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
)

// Progress is where a Deployment's update is, for people.
type Progress struct {
	Versions []Version // the newest first, those without pods left out
	Text     string    // of the step; "" if no steps are taken
	Left     time.Duration
	Done     bool   // all pods are of the Deployment's template, and available
	Switched bool   // the new version has all connections, and the old one is only kept for the way back
	Undone   string // why the new version was taken back; "": it was not
}

// Version is a ReplicaSet.
type Version struct {
	Hash        string
	Revision    int64
	New         bool
	Pods, Ready int32
	Percent     int  // of the new connections
	ByPods      bool // Percent is not kept by anybody: it follows from the pods
	Image       string
}

// Look sums up a Deployment and the ReplicaSets that it owns.
func Look(d *appsv1.Deployment, sets []*appsv1.ReplicaSet, w Way, now time.Time) (p Progress) {
	v := sort(d, sets)
	rest, restReady := 100, int32(0)
	for _, set := range sets {
		if scale(set) == 0 && set.Status.Replicas == 0 && set != v.next {
			continue
		}
		this := Version{Hash: hashOf(set), Revision: revision(set), New: set == v.next, Pods: scale(set), Ready: set.Status.ReadyReplicas, Image: images(set), ByPods: true}
		if weight, own := share(set); own {
			this.Percent, this.ByPods = weight, false
			rest -= weight
		} else {
			restReady += this.Ready
		}
		p.Versions = append(p.Versions, this)
	}
	for i := range p.Versions {
		if this := &p.Versions[i]; this.ByPods && restReady > 0 {
			this.Percent = rest * int(this.Ready) / int(restReady)
		}
	}
	slices.SortFunc(p.Versions, func(a, b Version) int {
		return cmp.Or(-cmp.Compare(a.Revision, b.Revision), cmp.Compare(a.Hash, b.Hash))
	})
	m := attempt(v.next)
	p.Done = v.next != nil && d.Status.ObservedGeneration >= d.Generation && v.next.Status.AvailableReplicas >= replicas(d) && len(p.Versions) == 1
	if m == nil || p.Done || !w.planned() {
		return p
	}
	p.Switched = m.switched() && !m.Passed && d.Status.ObservedGeneration >= d.Generation
	if p.Undone = m.Undone; p.Undone == "" && len(w.Steps) > 0 {
		p.Text = Describe(m, w)
		if m.Since != nil && !m.Paused && m.Step < len(w.Steps) && w.Steps[m.Step].For > 0 {
			p.Left = max(0, m.Since.Add(w.Steps[m.Step].For).Sub(now))
		}
	}
	return p
}

func images(set *appsv1.ReplicaSet) (all string) {
	for i, c := range set.Spec.Template.Spec.Containers {
		if i > 0 {
			all += ", "
		}
		all += c.Image
	}
	return all
}

// UnderWay is the ReplicaSet of a version whose steps are being taken; nil: there is none.
func UnderWay(d *appsv1.Deployment, sets []*appsv1.ReplicaSet, w Way) *appsv1.ReplicaSet {
	next, stable := Attempt(d, sets, w)
	if len(w.Steps) == 0 || next == nil || MarkOf(next).Undone != "" || scale(stable) == 0 {
		return nil
	}
	return next
}

// Attempt returns the version that is being tried or was taken back, which has a [Mark], and the version that it is to
// replace. Both are nil if there is no such update.
func Attempt(d *appsv1.Deployment, sets []*appsv1.ReplicaSet, w Way) (next, stable *appsv1.ReplicaSet) {
	v := sort(d, sets)
	if !w.planned() || attempt(v.next) == nil || v.stable == nil {
		return nil, nil
	}
	return v.next, v.stable
}
