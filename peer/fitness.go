package peer

import (
	"time"

	"github.com/rundigitalplatform/rookery/node/placement/successor"
	"github.com/rundigitalplatform/rookery/peer/abilities"
)

// probed is this peer for the probes of its fitness, which begin before its machine's parts are made.
func probed(p *Peer) abilities.Peer {
	return abilities.Peer{
		Self: p.id.Name(), DataDir: p.cfg.DataDir, Gossip: p.members, Roster: p.roster, Store: p.store,
		Ping: p.machine.Runtime.Ping, ProbeDisk: p.machine.Disks.Probe, Log: p.log.With("component", "fitness"),
		Serving: func() *abilities.Machine {
			if !p.serving.Load() {
				return nil
			}
			return &abilities.Machine{
				Agent: p.agent.Agent, Lease: p.holder.Lease, Prober: p.prober, Pool: p.volumes.DefaultPoolErr,
				Site: func() successor.Site { return successor.Cached(p.api.Informers().Core().V1()) }, Fenced: p.holder.Applies,
			}
		},
	}
}

// fencedPod tells whether this peer has stopped a pod for lack of a lease.
func fencedPod(p *Peer) func(namespace, name string) bool {
	return func(namespace, name string) bool {
		if !p.serving.Load() {
			return false
		}
		pod, err := p.api.Informers().Core().V1().Pods().Lister().Pods(namespace).Get(name)
		return err == nil && pod.Spec.NodeName == p.id.Name() &&
			(p.holder.Expired() && p.holder.Applies(pod) || p.holder.PodPaused(pod, time.Now()))
	}
}
