package ahead

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/internal/follow"
	"github.com/rundigitalplatform/rookery/node/images"
	"github.com/rundigitalplatform/rookery/runtime"
)

const (
	// pace is the least time between two plans: pods change in bursts.
	pace = 2 * time.Second
	// A copy waits so long after the image has first run, so that the pods that start with it have the machines to
	// themselves; less on the peers that have the workload's volumes.
	firstDelay, otherDelay = 2 * time.Second, 5 * time.Second
	// A copy that failed is tried again after firstRetry, doubling to lastRetry; with a registry, to lastRegistryRetry.
	firstRetry, lastRetry, lastRegistryRetry = 10 * time.Second, 5 * time.Minute, time.Hour
)

// Manager is what a copier needs of [images.Manager].
type Manager interface {
	Listed() bool
	NoteRuns(runs map[images.Use]images.Run, all bool, live []images.Use)
	LastRun(images.Use) (images.Run, bool)
	Here(use images.Use, always bool, secrets []string) (runtime.Image, bool)
	Probe(ctx context.Context, ref string)
}

// Config is what a copier needs.
type Config struct {
	Name   string // of this peer
	Site   func() Site
	Images Manager
	// Copy brings the image of a need here. nil: this peer copies nothing.
	Copy func(context.Context, Need) error
	// Reread is [images.Manager.Reread]. It may be nil.
	Reread func(context.Context)
	Logger *slog.Logger
}

// Copier copies this peer's share of the plan, one image at a time. While nothing changes and nothing is missing, it does nothing.
type Copier struct {
	cfg  Config
	loop *follow.Loop
	wake chan struct{}   // of the goroutine that copies
	seen map[string]bool // runs that were noted; of plan alone, as is down
	down map[string]bool // peers that were not ready

	mu      sync.Mutex
	needs   []Need
	planned bool
	tasks   map[images.Use]*task // what is missing
	deleted []*v1.Pod            // since the last plan
}

// task is a copy that is to be made.
type task struct {
	Need
	image string    // the run that it is of
	due   time.Time // zero: never again
	pause time.Duration
	why   string // it is not here
}

// New has no other effect.
func New(cfg Config) *Copier {
	c := &Copier{cfg: cfg, wake: make(chan struct{}, 1), tasks: map[images.Use]*task{}}
	c.loop = follow.NewLoop(follow.Config{Apply: c.plan, Settle: pace / 10})
	return c
}

// Changed says that the site or the local images have. It does not block.
func (c *Copier) Changed() { c.loop.Changed(pace) }

// Deleted says that a pod was, and how it was last. It may have come and gone between two plans.
func (c *Copier) Deleted(pod *v1.Pod) {
	c.mu.Lock()
	c.deleted = append(c.deleted, pod)
	c.mu.Unlock()
	c.Changed()
}

// Run blocks until ctx ends. The site has to be known by then.
func (c *Copier) Run(ctx context.Context) {
	var all sync.WaitGroup
	defer all.Wait()
	all.Go(func() { c.loop.Run(ctx) })
	c.Changed()
	for ctx.Err() == nil {
		t, wait := c.next(time.Now())
		if t != nil {
			c.ended(t, c.cfg.Copy(ctx, t.Need))
			continue
		}
		select {
		case <-ctx.Done():
		case <-c.wake:
		case <-wait:
		}
	}
}

func (c *Copier) plan(ctx context.Context, _ bool) error {
	c.mu.Lock()
	deleted := c.deleted
	c.deleted = nil
	c.mu.Unlock()
	if !c.cfg.Images.Listed() {
		return nil // that is a change, too
	}
	site := c.cfg.Site()
	needs := Plan(site)
	var live []images.Use
	for _, need := range needs {
		live = append(live, need.Use)
	}
	runs, seen := site.runs(c.cfg.Name, c.seen)
	c.addBrief(runs, Site{Nodes: site.Nodes, CronJobs: site.CronJobs, Pods: deleted})
	c.rereadFor(ctx, runs)
	c.cfg.Images.NoteRuns(runs, c.seen == nil, live)
	c.seen = seen
	gone, back := c.peersChanged(site.Nodes)
	c.schedule(needs, back)
	c.probe(ctx, needs, gone)
	return nil
}

// rereadFor looks at the local tags if a workload has another image: a run is noted with them, and `podman pull` moves
// them unseen.
func (c *Copier) rereadFor(ctx context.Context, runs map[images.Use]images.Run) {
	for use, run := range runs {
		if last, _ := c.cfg.Images.LastRun(use); c.cfg.Reread != nil && use.Follows() && lasts(use) && last.Image != run.Image {
			c.cfg.Reread(ctx)
			return
		}
	}
}

// addBrief adds the runs of deleted pods that no plan has seen, unless a later one is known.
func (c *Copier) addBrief(runs map[images.Use]images.Run, deleted Site) {
	brief, _ := deleted.runs(c.cfg.Name, c.seen)
	for use, run := range brief {
		last, known := runs[use]
		if !known {
			last, known = c.cfg.Images.LastRun(use)
		}
		if !known || run.At.After(last.At) {
			runs[use] = run
		}
	}
}

// peersChanged says which peers have ceased to be ready since the last plan, and whether any has become so.
func (c *Copier) peersChanged(nodes []*v1.Node) (gone []string, back bool) {
	down := map[string]bool{}
	for _, node := range nodes {
		down[node.Name] = !Ready(node)
		was, known := c.down[node.Name]
		if known && !was && down[node.Name] {
			gone = append(gone, node.Name)
		}
		back = back || was && !down[node.Name]
	}
	c.down = down
	return gone, back
}

// Ready says whether a node's condition of that name is true.
func Ready(node *v1.Node) bool {
	return slices.ContainsFunc(node.Status.Conditions, func(c v1.NodeCondition) bool {
		return c.Type == v1.NodeReady && c.Status == v1.ConditionTrue
	})
}

// probe asks the registries of pods whose peer has gone, while it is fenced: if one is silent, the pods need not wait for it.
func (c *Copier) probe(ctx context.Context, needs []Need, gone []string) {
	var all sync.WaitGroup
	defer all.Wait()
	asked := map[string]bool{}
	for _, need := range needs {
		registry := images.Registry(need.Ref)
		moves := slices.ContainsFunc(gone, func(peer string) bool { return peer != c.cfg.Name && slices.Contains(need.Running, peer) })
		if need.Always && moves && !asked[registry] && slices.Contains(need.Peers, c.cfg.Name) {
			asked[registry] = true
			all.Go(func() { c.cfg.Images.Probe(ctx, need.Ref) })
		}
	}
}

// schedule makes a task of each need of this peer that has run and is not here. again: those that failed are due.
func (c *Copier) schedule(needs []Need, again bool) {
	missing := map[images.Use]*task{}
	for _, need := range needs {
		if c.cfg.Copy == nil || !slices.Contains(need.Peers, c.cfg.Name) {
			continue
		}
		run, ran := c.cfg.Images.LastRun(need.Use)
		if _, here := c.cfg.Images.Here(need.Use, need.Always, need.Secrets); here || !ran {
			continue
		}
		delay := otherDelay
		if slices.Contains(need.First, c.cfg.Name) {
			delay = firstDelay
		}
		missing[need.Use] = &task{Need: need, image: run.Image, due: time.Now().Add(delay), why: "it is about to be copied"}
	}
	c.mu.Lock()
	for use, t := range missing {
		if old := c.tasks[use]; old != nil && old.image == t.image && slices.Equal(old.Secrets, t.Secrets) && (!again || old.pause == 0) {
			t.due, t.pause, t.why = old.due, old.pause, old.why
		}
	}
	c.needs, c.planned, c.tasks = needs, true, missing
	c.mu.Unlock()
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// next is a copy of the task to do now, those of this peer's volumes first; or when there is one, nil if never.
func (c *Copier) next(now time.Time) (*task, <-chan time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	urgent := func(t *task) bool { return !t.due.After(now) && slices.Contains(t.First, c.cfg.Name) }
	var best *task
	for _, t := range c.tasks {
		if !t.due.IsZero() && (best == nil || urgent(t) && !urgent(best) || urgent(t) == urgent(best) && t.due.Before(best.due)) {
			best = t
		}
	}
	if best == nil {
		return nil, nil
	}
	if best.due.After(now) {
		return nil, time.After(best.due.Sub(now))
	}
	out := *best
	if best.pause == 0 {
		best.why = "it is being copied"
	}
	return &out, nil
}

// ended notes what became of a task. One that succeeded is not done again: the next plan finds the image here.
func (c *Copier) ended(done *task, err error) {
	if err == nil {
		c.Changed()
	} else if err.Error() != done.why && !errors.Is(err, context.Canceled) { // once: an idle peer writes no log
		c.cfg.Logger.Info("an image is not copied ahead", "image", done.Ref, "workload", done.Workload, "reason", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.tasks[done.Use]
	if t == nil || t.image != done.image {
		return
	}
	longest := lastRetry
	if errors.Is(err, images.ErrRegistry) {
		longest = lastRegistryRetry
	}
	t.pause = backoff.Next(t.pause, firstRetry, longest)
	t.due = time.Now().Add(t.pause)
	if err != nil {
		t.why = err.Error()
	}
	if err == nil || errors.Is(err, images.ErrArchitecture) {
		t.due = time.Time{}
	}
}

// Needs are those of the last plan, of all peers. The caller must not change them.
func (c *Copier) Needs() []Need {
	c.mu.Lock()
	needs, planned := c.needs, c.planned
	c.mu.Unlock()
	if !planned {
		return Plan(c.cfg.Site())
	}
	return needs
}

// Kept is [images.Config.Ahead].
func (c *Copier) Kept() map[images.Use]bool {
	out := map[images.Use]bool{}
	for _, need := range c.Needs() {
		if c.cfg.Copy != nil && slices.Contains(need.Peers, c.cfg.Name) {
			out[need.Use] = need.Always
		}
	}
	return out
}

// Why says why an image is not on this peer, of one that is not.
func (c *Copier) Why(use images.Use) string {
	_, ran := c.cfg.Images.LastRun(use)
	c.mu.Lock()
	defer c.mu.Unlock()
	i := slices.IndexFunc(c.needs, func(need Need) bool { return need.Use == use })
	switch {
	case c.cfg.Copy == nil:
		return "this peer copies no images (copy-images: false)"
	case c.tasks[use] != nil:
		return c.tasks[use].why
	case !ran:
		return "no pod of the workload has run it yet"
	case i >= 0 && !slices.Contains(c.needs[i].Peers, c.cfg.Name):
		return "this peer is not one of those that keep a copy"
	}
	return "it is about to be copied"
}
