// Package ahead has images on a peer before a pod needs them there. It decides which peers keep the images of which
// workloads ([Plan], pure; every peer comes to the same result), and has this peer's share copied ([Copier]).
//
// Moving an image, who may use it and the room on the disk are package images' affair. Package node runs the Copier.
package ahead

import (
	"cmp"
	"crypto/sha256"
	"maps"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	v1 "k8s.io/api/core/v1"
	volumehelpers "k8s.io/component-helpers/storage/volume"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"

	"github.com/rundigitalplatform/rookery/node/images"
	"github.com/rundigitalplatform/rookery/node/placement"
	"github.com/rundigitalplatform/rookery/volume"
)

const (
	// spread is how many peers keep an image for who may come, beside those of its volumes: all in a site of seven, and
	// enough in one of fifty that a pod finds it nearby.
	spread = 7
	// minUsable of them have to take pods now; if they do not, more get it.
	minUsable = 3
)

// Site is what a plan is made from. Nothing in it is changed.
type Site struct {
	Nodes    []*v1.Node
	Pods     []*v1.Pod
	CronJobs []*batchv1.CronJob
	// Volumes are those of a pod's claims that are bound.
	Volumes func(*v1.Pod) []*v1.PersistentVolume
}

// Need is an image of a workload, and who keeps it.
type Need struct {
	images.Use
	Always   bool     // a pod asks the registry at each start
	Registry bool     // a pod may pull it
	Secrets  []string // its imagePullSecrets
	Running  []string // peers that have a pod of it now
	Peers    []string // that keep it, sorted
	First    []string // those of Peers that have the pod's volumes, or copies of them
}

// workload is [Workload] in this site.
func (s Site) workload(pod *v1.Pod) string {
	return Workload(pod, func(name string) bool {
		return slices.ContainsFunc(s.CronJobs, func(c *batchv1.CronJob) bool { return c.Namespace == pod.Namespace && c.Name == name })
	})
}

// Plan has a need for each image of each workload that has a pod which has not ended, and of each CronJob.
func Plan(s Site) []Need {
	p := planner{Site: s, needs: map[images.Use]*Need{}, suited: map[string][]*v1.Node{}}
	for _, pod := range s.Pods {
		if !podutil.IsPodTerminal(pod) {
			p.add(s.workload(pod), pod, tied(pod))
		}
	}
	for _, job := range s.CronJobs {
		pod := &v1.Pod{Spec: job.Spec.JobTemplate.Spec.Template.Spec}
		pod.Namespace = job.Namespace
		p.add(job.Namespace+"/cronjob/"+job.Name, pod, pod.Spec.NodeName != "")
	}
	var out []Need
	for _, need := range p.needs {
		for _, list := range []*[]string{&need.Secrets, &need.Running, &need.Peers, &need.First} {
			slices.Sort(*list)
			*list = slices.Compact(*list)
		}
		out = append(out, *need)
	}
	slices.SortFunc(out, func(a, b Need) int { return cmp.Or(cmp.Compare(a.Workload, b.Workload), cmp.Compare(a.Ref, b.Ref)) })
	return out
}

type planner struct {
	Site
	needs  map[images.Use]*Need
	suited map[string][]*v1.Node // by workload and revision: replicas have the same
}

func (p *planner) add(workload string, pod *v1.Pod, tied bool) {
	var first, others []string
	if !tied {
		first, others = p.keepers(workload, pod)
	}
	for _, image := range Images(pod) {
		use := images.Use{Workload: workload, Ref: image.Ref}
		if p.needs[use] == nil {
			p.needs[use] = &Need{Use: use}
		}
		need := p.needs[use]
		need.Always, need.Registry = need.Always || image.Always(), need.Registry || image.hasRegistry()
		need.Secrets = append(need.Secrets, Secrets(pod)...)
		need.First, need.Peers = append(need.First, first...), append(append(need.Peers, first...), others...)
		if on := pod.Spec.NodeName; on != "" && pod.UID != "" {
			need.Running = append(need.Running, on)
		} else if on != "" { // a CronJob's template: the image is kept between its runs
			need.Peers = append(need.Peers, on)
		}
	}
}

// keepers are the peers that keep a pod's images: first those of its volumes.
func (p *planner) keepers(workload string, pod *v1.Pod) (first, others []string) {
	key := workload + " " + Revision(pod)
	if _, ok := p.suited[key]; !ok {
		p.suited[key] = ranked(workload, pod, p.Nodes)
	}
	volumes, usable := p.Volumes(pod), 0
	for _, node := range p.suited[key] {
		if len(volumes) == 0 && len(others) >= spread && usable >= minUsable {
			break
		}
		reaches, holds := access(volumes, node)
		switch {
		case !reaches:
			continue
		case holds:
			first = append(first, node.Name)
		case len(others) < spread || usable < minUsable && placement.Suits(pod, node) == nil:
			others = append(others, node.Name)
		default:
			continue
		}
		if usable < minUsable && node.Name != pod.Spec.NodeName && placement.Suits(pod, node) == nil {
			usable++
		}
	}
	return first, others
}

// ranked are the nodes that suit a pod, by highest random weight: one that comes or goes changes little for the others.
func ranked(workload string, pod *v1.Pod, nodes []*v1.Node) []*v1.Node {
	weights := map[*v1.Node]string{}
	for _, node := range nodes {
		if placement.ImageFit(pod, node) != placement.FitsNever { // copies are not thrown away for a cordon
			sum := sha256.Sum256([]byte(node.Name + " " + workload))
			weights[node] = string(sum[:])
		}
	}
	return slices.SortedFunc(maps.Keys(weights), func(a, b *v1.Node) int { return cmp.Compare(weights[b], weights[a]) })
}

// access says whether a pod could have its volumes on a node, and whether that has one of them or a copy.
func access(volumes []*v1.PersistentVolume, node *v1.Node) (reaches, holds bool) {
	for _, pv := range volumes {
		if volume.Kind(pv) == volume.KindReplicated {
			holds = holds || volume.Home(pv) == node.Name || slices.Contains(volume.Copies(pv), node.Name)
		} else if volumehelpers.CheckNodeAffinity(pv, node.Labels) != nil {
			return false, false
		}
	}
	return true, holds
}

// runs are the images with which workloads have started containers that are not in seen, the newest of each; and
// what is seen from now on. self is this peer.
func (s Site) runs(self string, seen map[string]bool) (out map[images.Use]images.Run, all map[string]bool) {
	out, all = map[images.Use]images.Run{}, map[string]bool{}
	arch := map[string]string{}
	for _, node := range s.Nodes {
		arch[node.Name] = node.Labels[v1.LabelArchStable]
	}
	for _, pod := range s.Pods {
		for _, image := range Images(pod) {
			run, id := started(pod, image)
			if id == "" {
				continue
			}
			if all[id] = true; seen[id] {
				continue
			}
			use := images.Use{Workload: s.workload(pod), Ref: image.Ref}
			if kindOf(use.Workload) != "cronjob" { // each of its Jobs would be a write on every peer
				run.Revision = Revision(pod)
			}
			run.Foreign = arch[pod.Spec.NodeName] != arch[self]
			run.Durable = lasts(use) && (image.Always() || use.Follows() && image.container != "")
			if old, ok := out[use]; !ok || cmp.Or(run.At.Compare(old.At), cmp.Compare(run.Image, old.Image)) > 0 {
				out[use] = run
			}
		}
	}
	return out, all
}
