// Package departure hands a peer's work over when its machine has announced its end: no new pods land on it, it gives
// up leadership, and the pods that another machine can take are deleted, so that their controllers make successors at
// once. Package peer calls it. Nothing here is needed for safety: whatever is left when the machine goes is replaced
// as after any loss. See docs/design/failure.md.
package departure

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
)

// Agent runs the pods of this peer. Package node has it.
type Agent interface {
	// Announce makes the Node not ready, and starts no new pod.
	Announce()
	// Hold keeps these pods running, though they are deleted or shut down, until release is called.
	Hold(pods []types.UID) (release func())
	// Shutdown ends all pods within these times, and waits for that.
	Shutdown(ctx context.Context, ordinary, critical time.Duration)
	// Resume takes Announce and Shutdown back.
	Resume()
}

// Config is what a [Departure] needs; all fields are required.
type Config struct {
	Name      string                          // of this peer
	Client    kubernetes.Interface            // may delete pods
	Informers informers.SharedInformerFactory // with those of pods, nodes, claims and volumes running
	Agent     Agent
	// Alive is gossip's word on a peer.
	Alive func(peer string) bool
	// Resign hands leadership over, if this peer has it. It returns within about a second.
	Resign func()
	// Stopping tells the volumes whether only copies that have everything count. It does not block.
	Stopping func(bool)
	Log      *slog.Logger
}

// Departure is the end of one peer. Its methods may be called concurrently; they run one after the other.
type Departure struct {
	cfg Config

	mu     sync.Mutex
	begun  bool
	handed []fate // the pods that were deleted
}

// New returns a departure that has not begun.
func New(cfg Config) *Departure { return &Departure{cfg: cfg} }

const (
	// These bound the wait for the leader's taint, the reading of workloads, and the deletions. Each takes
	// milliseconds unless there is no majority, and then the pods need the time to end.
	announceTime, readTime, deleteTime = 1500 * time.Millisecond, 500 * time.Millisecond, 1500 * time.Millisecond
	// together is the wait for other machines that stop at the same moment, as when a UPS stops the whole site.
	together = 200 * time.Millisecond
	// serveTime is the longest that pods run on for successors which do not become Ready.
	serveTime = 30 * time.Second
	// glance is how often the informers' caches are looked at.
	glance = 50 * time.Millisecond
)

// Begin hands over what can be, and ends all pods: the ordinary ones within the first time from now, then those of
// critical priority. It returns when they have ended, or ctx has. It does nothing if it was called before.
func (d *Departure) Begin(ctx context.Context, ordinary, critical time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.begun {
		return
	}
	d.begun = true
	began := time.Now()
	d.cfg.Agent.Announce()
	fates := d.prepare(ctx, min(announceTime, max(ordinary/3, time.Second)))
	d.cfg.Stopping(true) // only now: it takes the copies out of sync by which the plan goes
	serving := slices.DeleteFunc(slices.Clone(fates), func(f fate) bool { return !f.serves })
	var held []types.UID
	for _, f := range serving {
		held = append(held, f.pod.UID)
	}
	wanted := d.wanted(serving)
	release := d.cfg.Agent.Hold(held)
	d.handed = d.evict(ctx, fates)

	left := max(ordinary-time.Since(began), 0)
	var ending sync.WaitGroup
	ending.Go(func() { d.cfg.Agent.Shutdown(ctx, left, critical) })
	if !until(ctx, min(serveTime, left*2/3), func() bool { return d.succeeded(wanted) }) {
		d.cfg.Log.Info("pods are ended before all their successors are Ready: there is no more time")
	}
	release()
	ending.Wait()
}

// prepare waits until the scheduler avoids this peer, gives up leadership, and returns the pods to hand over.
func (d *Departure) prepare(ctx context.Context, within time.Duration) []fate {
	if len(d.others()) == 0 {
		return nil
	}
	beat := time.After(together)
	if !until(ctx, within, d.tainted) {
		d.cfg.Log.Warn("no pods are handed over: no leader has confirmed in time that this machine stops", "within", within)
		return nil
	}
	<-beat
	v := d.view(ctx)
	if len(v.nodes) > 0 {
		d.cfg.Resign()
	}
	return slices.DeleteFunc(plan(v), func(f fate) bool {
		if f.stays != nil {
			d.cfg.Log.Info("pod is not handed over", "pod", key(f.pod), "why", f.stays)
		}
		return f.stays != nil
	})
}

// Finish waits until the pods that were handed over are gone from the API, and their volumes from this peer, or ctx ends.
// A successor that lacks either when the machine goes has to wait for the end of its lease.
func (d *Departure) Finish(ctx context.Context) {
	d.mu.Lock()
	defer d.mu.Unlock()
	done := func() bool {
		return len(d.others()) == 0 || !slices.ContainsFunc(d.handed, func(f fate) bool { return d.remains(f.pod) })
	}
	if !until(ctx, finishTime, done) {
		d.cfg.Log.Info("not all pods and volumes have left this peer yet")
	}
}

// finishTime is long enough for a new leader to schedule a successor, which then asks for its volume.
const finishTime = 5 * time.Second

// CallOff is for a machine that stays up after all. The pods that were handed over stay where they are now.
func (d *Departure) CallOff() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.begun, d.handed = false, nil
	d.cfg.Stopping(false)
	d.cfg.Agent.Resume()
}

// tainted tells whether the leader has marked this peer's Node as one for no new pods.
func (d *Departure) tainted() bool {
	node, err := d.cfg.Informers.Core().V1().Nodes().Lister().Get(d.cfg.Name)
	return err == nil && slices.ContainsFunc(node.Spec.Taints, func(t v1.Taint) bool {
		return t.Key == v1.TaintNodeNotReady && t.Effect == v1.TaintEffectNoSchedule
	})
}

// until tells whether something has come true before the time is over or ctx ends.
func until(ctx context.Context, within time.Duration, is func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	for !is() {
		select {
		case <-ctx.Done():
			return false
		case <-time.After(glance):
		}
	}
	return true
}
