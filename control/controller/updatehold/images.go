package updatehold

import (
	"context"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/rundigitalplatform/rookery/api/health"
	"github.com/rundigitalplatform/rookery/node/placement"
)

const (
	// quickPull is how long a controller waits for a pull before the update counts as held. An image that a peer has
	// without listing it is found by then.
	quickPull = time.Second
	// A pull that has failed is repeated after firstRepull, and later after lastRepull, to spare the registry.
	firstRepull = 3 * time.Second
	lastRepull  = time.Minute
)

// pull is a try to get the images of a successor.
type pull struct {
	images  []string
	holders int // of those images when it began: see [checker.holders]
	cancel  context.CancelFunc
	done    chan struct{} // closed when err is set
	err     error
	retry   time.Time   // is zero until a decision has seen the failure
	failure health.Hold // of this try, or else of the one before
}

func (p *pull) ended() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// hasNews tells whether a pull, which may be nil, has ended since the last decision.
func (p *pull) hasNews() bool { return p != nil && p.retry.IsZero() && p.ended() }

func (s *state) forgetPull() {
	if s.pull != nil {
		s.pull.cancel()
		s.pull = nil
	}
}

// images says why a node does not have the images of a pod yet, and has it get them. Those that the old pods run need no
// registry: a peer falls back on the image that a workload last ran.
func (h *Holder) images(w health.Workload, s *state, pod *corev1.Pod, node *corev1.Node, old []*corev1.Pod) health.Hold {
	missing := slices.DeleteFunc(imagesOf(pod), func(image string) bool {
		return placement.HasImage(node, image) ||
			slices.ContainsFunc(old, func(o *corev1.Pod) bool { return slices.Contains(imagesOf(o), image) })
	})
	if len(missing) == 0 || h.Fetch == nil {
		return health.Hold{}
	}
	last, holders := s.pull, h.holders(missing)
	isNew := last == nil || !slices.Equal(last.images, missing)
	if isNew || holders > last.holders || !last.retry.IsZero() && time.Now().After(last.retry) {
		s.forgetPull()
		s.pull = &pull{images: missing, holders: holders, done: make(chan struct{})}
		h.begin(s.pull, nameOf(w), podWith(pod, missing, node.Name))
		if isNew {
			select {
			case <-s.pull.done:
			case <-time.After(quickPull):
			}
		} else {
			s.pull.failure = last.failure
		}
	}
	switch p := s.pull; {
	case !p.ended() && p.failure.Reason == "":
		return holdFor(health.PullingImage, "%s is being pulled", strings.Join(missing, ", "))
	case p.hasNews() && p.err == nil:
		return health.Hold{}
	case p.hasNews():
		p.retry = time.Now().Add(pause(s.since, firstRepull, lastRepull))
		p.failure = holdFor(health.MissingImage, "could not %v", p.err)
	}
	return s.pull.failure
}

func (h *Holder) begin(p *pull, workload string, pod *corev1.Pod) {
	h.mu.Lock()
	defer h.mu.Unlock()
	var ctx context.Context
	if ctx, p.cancel = context.WithCancel(h.ctx); ctx.Err() != nil {
		p.err = ctx.Err()
		close(p.done)
		return
	}
	h.pulls.Go(func() {
		p.err = h.Fetch(ctx, workload, pod)
		close(p.done)
		h.poke()
	})
}

// holders counts how often the nodes list the images. When that rises, somebody has loaded one.
func (c checker) holders(images []string) (n int) {
	nodes, _ := c.nodes.List(labels.Everything()) // a cache has no errors
	for _, node := range nodes {
		for _, image := range images {
			if placement.HasImage(node, image) {
				n++
			}
		}
	}
	return n
}

// imagesOf returns those of a pod's containers and volumes, sorted.
func imagesOf(pod *corev1.Pod) (all []string) {
	for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		all = append(all, c.Image)
	}
	for _, v := range pod.Spec.Volumes {
		if v.Image != nil {
			all = append(all, v.Image.Reference)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// podWith returns a copy of a pod that is on a node, and names no other images than these.
func podWith(pod *corev1.Pod, images []string, node string) *corev1.Pod {
	pod = pod.DeepCopy()
	pod.Spec.NodeName = node
	for _, containers := range [][]corev1.Container{pod.Spec.InitContainers, pod.Spec.Containers} {
		for i, c := range containers {
			if !slices.Contains(images, c.Image) {
				containers[i].Image = ""
			}
		}
	}
	pod.Spec.Volumes = slices.DeleteFunc(pod.Spec.Volumes, func(v corev1.Volume) bool {
		return v.Image == nil || !slices.Contains(images, v.Image.Reference)
	})
	return pod
}
