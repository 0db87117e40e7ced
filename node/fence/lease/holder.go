package lease

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	v1 "k8s.io/api/core/v1"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
	corelisters "k8s.io/client-go/listers/core/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/node/fence"
	"github.com/rundigitalplatform/rookery/runtime"
	"github.com/rundigitalplatform/rookery/volume"
)

// Agent runs the pods. The node's agent is one.
type Agent interface {
	// RunningOnce returns the sandboxes of pods that must not run twice; known is false after a start.
	RunningOnce() (sandboxes []*runtime.Sandbox, any, known bool)
	// OnceChanged says that the lease may answer otherwise.
	OnceChanged()
}

// Copies are the replicated volumes of this peer.
type Copies interface {
	// Leasable is an error while this peer must not ask for a lease.
	Leasable(ctx context.Context) error
	Changed()
}

// HolderConfig is what a [Holder] needs. Nothing of it is called before the holder is used.
type HolderConfig struct {
	Renew   func(context.Context) error // [Broker.Renew]
	Sync    func(context.Context) error // brings this peer's state up to date
	Records func() ([]cluster.Peer, error)
	Claims  corelisters.PersistentVolumeClaimLister
	Volumes corelisters.PersistentVolumeLister
	Agent   Agent
	Copies  Copies
	// Group is the control group of a sandbox.
	Group   func(*runtime.Sandbox) (string, error)
	Machine fence.Machine
	// Mounted tells whether mounts of volumes need the lease. They check it themselves. nil: never.
	Mounted func() bool
	// Yields tells whether the lease is to expire, so that other peers take the pods. nil: never.
	Yields func() bool
	Log    *slog.Logger // without a component

	// EachOnce is that of the node's agent. nil: pods are killed rather than paused, and the next two are not needed.
	EachOnce func(each func(pod *v1.Pod, s *runtime.Sandbox, ending bool)) (known bool)
	Client   corev1client.CoreV1Interface
	Silence  func() time.Duration // as in [fence.Config]
	// Folders is as in [fence.Config]. It needs Client and Self.
	Folders func() (all []fence.Folder, known bool)

	// Restarts is needed for [fence.Lease.Restart], and needs the next two.
	Restarts *Restarts
	Self     string
	// Replicating tells whether this daemon may have recorded copies as in sync, or given a pod a volume.
	Replicating func() bool
}

// Holder lets pods that must not run twice run while this peer has a lease. It is node.Once.
type Holder struct {
	*fence.Lease
	cfg HolderConfig
}

// NewHolder returns a holder that has no lease before it runs.
func NewHolder(cfg HolderConfig) *Holder {
	h := &Holder{cfg: cfg}
	lease := fence.Config{
		Owns: h.owns, Silence: cfg.Silence, Folders: cfg.Folders, OwnsFolder: h.ownsFolder,
		Renew: h.renew, Sync: cfg.Sync, Pods: h.pods, Machine: cfg.Machine, Log: cfg.Log.With("component", "fence"),
		Changed: func() {
			cfg.Agent.OnceChanged()
			cfg.Copies.Changed()
		},
	}
	if cfg.Restarts != nil {
		lease.Restarts = ownRestart{&h.cfg}
	}
	h.Lease = fence.New(lease)
	return h
}

func (h *Holder) yields() bool { return h.cfg.Yields != nil && h.cfg.Yields() }

func (h *Holder) renew(ctx context.Context) error {
	if h.yields() {
		return errors.New("this peer cannot do its work, and leaves its pods to others")
	}
	if !h.Vouched() {
		if err := h.cfg.Copies.Leasable(ctx); err != nil {
			return err
		}
	}
	return h.cfg.Renew(ctx)
}

// Applies implements node.Once. Nothing runs twice in a cluster of one peer.
func (h *Holder) Applies(pod *v1.Pod) bool {
	claims, volumes := h.cfg.Claims, h.cfg.Volumes
	if !volume.RunsOnce(pod, claims, volumes) {
		return false
	}
	// With a third peer the lease is needed before the volumes say so, for that may be written unheard.
	records, err := h.cfg.Records()
	return err != nil || len(records) > 2 || len(records) == 2 && !volume.Pinned(pod, claims, volumes)
}

// Covers implements node.Once.
func (h *Holder) Covers(s *runtime.Sandbox) bool {
	group, err := h.cfg.Group(s)
	if err != nil {
		return !s.Running // there is nothing to kill
	}
	return h.Guards(group)
}

// Lost tells whether there are pods here that may not run now.
func (h *Holder) Lost() bool {
	_, held := h.Held()
	_, any, _ := h.cfg.Agent.RunningOnce()
	return any && !held
}

// Unleased implements copies.Config.
func (h *Holder) Unleased() bool {
	sandboxes, _, known := h.cfg.Agent.RunningOnce()
	_, held := h.Held()
	return !known || slices.ContainsFunc(sandboxes, func(s *runtime.Sandbox) bool {
		return s.Running && (!held || !h.Covers(s))
	})
}

func (h *Holder) pods() fence.Pods {
	sandboxes, pausable, any, known := h.running()
	lans := h.lans() // after running, so that it has every sandbox that is told to the guard
	out := fence.Pods{
		Known: known, Any: any || h.cfg.Mounted != nil && h.cfg.Mounted(),
		Pausable: map[string]string{}, LANs: map[string]fence.Interfaces{},
	}
	for _, s := range sandboxes {
		group, err := h.cfg.Group(s)
		if err != nil {
			if s.Running {
				h.cfg.Log.Warn("a pod would not be stopped if this peer was cut off, and is not started", "sandbox", s.Name,
					"err", err)
			}
			continue
		}
		out.Groups = append(out.Groups, group)
		if pod := pausable[s]; pod != nil {
			out.Pausable[group] = podKey(pod)
		}
		if len(lans[s.ID]) > 0 {
			out.LANs[group] = fence.Interfaces{NetNS: s.NetNS, Names: lans[s.ID]}
		}
	}
	return out
}

// lans returns the names of the interfaces that the pods have on LANs, by the ID of their sandboxes.
func (h *Holder) lans() map[string][]string {
	all := map[string][]string{}
	if h.cfg.EachOnce != nil {
		h.cfg.EachOnce(func(pod *v1.Pod, s *runtime.Sandbox, _ bool) {
			for _, lan := range podoptions.LANs(pod.Annotations) {
				if s != nil {
					all[s.ID] = append(all[s.ID], lan.Interface)
				}
			}
		})
	}
	return all
}
