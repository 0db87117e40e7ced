// Package abilities has the probes by which a peer finds what it cannot do. Package fitness runs and judges them.
package abilities

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/internal/host/fitness"
	"github.com/rundigitalplatform/rookery/internal/host/fitness/disk"
	"github.com/rundigitalplatform/rookery/node"
	"github.com/rundigitalplatform/rookery/node/fence"
	"github.com/rundigitalplatform/rookery/node/placement/successor"
	"github.com/rundigitalplatform/rookery/peer/roster"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// Peer is what is probed; all of it is required.
type Peer struct {
	Self, DataDir string
	Gossip        *cluster.Members
	Roster        *roster.Roster
	Store         *raftstore.Replicated
	Ping          func(context.Context) error // of Podman
	ProbeDisk     func(of string, places func() []disk.Place) fitness.Probe
	Serving       func() *Machine // nil while the daemon starts
	Log           *slog.Logger
}

// Machine are the parts that run pods.
type Machine struct {
	Agent  *node.Agent
	Lease  *fence.Lease
	Prober Prober
	Pool   func() error // why the default pool cannot be used
	// Site is the cluster as this peer's caches have it, and Fenced tells whether a pod needs the lease.
	Site   func() successor.Site
	Fenced func(*corev1.Pod) bool
}

// Prober knows where the pod network is broken. Package network has one.
type Prober interface {
	Fault() error
	Unreached() []string
	Reaches(peer string) bool
	PassesSmall() bool
}

// Run probes the peer and gossips its fault, until ctx ends.
func (p Peer) Run(ctx context.Context) error {
	probes := append(p.diskProbes(),
		fitness.Probe{Ability: fitness.Containers, Check: func() fitness.Finding { return p.probeEngine(ctx) },
			Hangs: fitness.Finding{Cause: "Podman does not answer", Patience: time.Minute}},
		fitness.Probe{Ability: fitness.Network, Check: p.probeNetwork},
		fitness.Probe{Ability: fitness.State, Check: p.stateProbe()},
		fitness.Probe{Ability: fitness.Lease, Check: p.probeLease},
	)
	var told fitness.Verdict
	fitness.Monitor(ctx, probes, func(f fitness.Fault) {
		p.Gossip.SetFault(f)
		if verdict := p.Roster.Verdict(p.Self); verdict != told && p.Serving() != nil {
			told = verdict
			go p.Serving().Agent.FitnessChanged() // its locks may wait for the disk
		}
	}, p.Log)
	return nil
}

func (p Peer) diskProbes() []fitness.Probe {
	in := func(path string) string { return filepath.Join(p.DataDir, path) }
	volumes := []disk.Place{
		{Path: in("volumes/ledger.json"), Grows: true}, {Path: in("volumes/replicated/pool.img")},
		{Path: in("volumes/replicated/pool")}, {Path: in("volumes/replicated/plain"), Grows: true},
	}
	return []fitness.Probe{
		p.toleratedIfStranded(p.ProbeDisk("its data directory", func() []disk.Place {
			return []disk.Place{{Path: in("raft/raft.db"), Required: p.Serving() != nil, Grows: true}}
		})),
		p.toleratedIfStranded(p.ProbeDisk("its volumes", func() []disk.Place { return volumes })),
		{Ability: fitness.Disk, Check: p.probePool},
		p.ProbeDisk("its containers", func() []disk.Place {
			if p.Serving() == nil || p.Serving().Agent.EngineInfo().StoreDir == "" {
				return nil
			}
			dir := p.Serving().Agent.EngineInfo().StoreDir
			return []disk.Place{{Path: dir}, {Path: filepath.Join(dir, "defaultNetworkBackend")}}
		}),
	}
}

// DiskFault probes the disks that a new container needs, and returns what is wrong with them, or "". Updates ask it,
// because the periodic probes take seconds to report a fault. A disk that does not answer is left to those probes.
func (p Peer) DiskFault(ctx context.Context) string {
	probe := func(of, dir string) string {
		return p.ProbeDisk(of, func() []disk.Place { return []disk.Place{{Path: dir, Grows: true}} }).Check().Cause
	}
	found := make(chan string, 1)
	go func() {
		cause := probe("its data directory", p.DataDir)
		if m := p.Serving(); cause == "" && m != nil && m.Agent.EngineInfo().StoreDir != "" {
			cause = probe("its containers", m.Agent.EngineInfo().StoreDir)
		}
		found <- cause
	}()
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	select {
	case cause := <-found:
		return cause
	case <-ctx.Done():
		return ""
	}
}

// probePool keeps up the fault of a read-only pool while that is unmounted for its recovery.
func (p Peer) probePool() fitness.Finding {
	if p.Serving() == nil || p.Serving().Pool() == nil {
		return fitness.Finding{}
	}
	return fitness.Finding{Cause: "the pool with its volumes has turned read-only"}
}

// probeEngine is patient while all containers run on: to move them would interrupt what still works.
func (p Peer) probeEngine(ctx context.Context) fitness.Finding {
	// The verdict has to come before Kubernetes evicts from a Node that is not ready, after 300 s, with or without a successor.
	const patience = 270 * time.Second
	if p.Serving() == nil {
		return fitness.Finding{Cause: "its daemon does not finish starting", Patience: patience}
	}
	if why := p.Serving().Agent.CannotStart(); why != "" {
		return fitness.Finding{Cause: why}
	}
	if pod := p.Serving().Agent.Unattended(); pod != "" {
		const silence = 8 * time.Second // the wait for an answer counts towards it, and a late answer ends it
		ctx, cancel := context.WithTimeout(ctx, silence)
		defer cancel()
		if p.Ping(ctx) != nil {
			return fitness.Finding{Cause: "Podman does not answer, and cannot restart " + pod, Patience: silence}
		}
	}
	if p.Serving().Agent.Engine() != nil {
		return fitness.Finding{Cause: "Podman does not answer", Patience: patience}
	}
	return fitness.Finding{}
}

// probeNetwork blames this peer for its own forwarding, or if all its links are broken. One link has two ends.
func (p Peer) probeNetwork() fitness.Finding {
	if p.Serving() == nil {
		return fitness.Finding{}
	}
	f := fitness.Finding{Patience: 3 * time.Second}
	if err := p.Serving().Prober.Fault(); err != nil {
		f.Cause = err.Error()
	} else if len(p.Serving().Prober.Unreached()) > 1 && !slices.ContainsFunc(p.Roster.Living(), p.Serving().Prober.Reaches) {
		f.Cause = "the packets of its pods reach no other peer"
		if p.Serving().Prober.PassesSmall() {
			f.Cause, f.Patience = "only small packets of its pods reach other peers", fitness.Grace
		}
	}
	return f
}

// stateProbe finds that the leader has changes which this peer lacks, and that none arrives. Other peers count only
// while no leader is known: one that is ahead of the leader has diverged.
func (p Peer) stateProbe() func() fitness.Finding {
	var last uint64
	return func() fitness.Finding {
		before := last
		last = p.Store.Progress()
		if last == before && p.Store.Forked() {
			return fitness.Finding{Cause: "its log contradicts a leader's, as when a clone of the only voter has run",
				Forked: true, Patience: 10 * time.Second}
		}
		leader := p.Store.Leader()
		ahead := func(m cluster.Member) bool {
			return m.State.Up() && m.Index > last && (leader == "" || m.Name == leader)
		}
		if last == before && p.Serving() != nil && slices.ContainsFunc(p.Gossip.Snapshot(), ahead) && p.meetsQuorum() {
			return fitness.Finding{Cause: "the changes of the cluster do not reach it", Patience: 20 * time.Second}
		}
		return fitness.Finding{}
	}
}

// probeLease finds a lease that has expired although a quorum is there to renew it.
func (p Peer) probeLease() fitness.Finding {
	if p.Serving() == nil || p.Roster.Yields(p.Self) {
		return fitness.Finding{}
	}
	ever, err := p.Serving().Lease.Overdue()
	if err == nil || !p.meetsQuorum() {
		return fitness.Finding{}
	}
	// It is overdue 4 s after its last renewal, and expires after 10 s.
	f := fitness.Finding{Cause: fmt.Sprint("it cannot renew its lease: ", err), Patience: 8 * time.Second}
	if p.Store.Leader() == "" {
		f.Cause = "it does not reach the leader, and so has no lease"
	}
	if !ever { // a machine that boots is slow, and may have writes that its copies lack
		f.Patience = time.Minute
	}
	return f
}

// meetsQuorum tells whether gossip sees most voters. If not, this peer is an island, and that is no fault of its own.
func (p Peer) meetsQuorum() bool {
	s := p.Store.Status()
	return 2*len(s.Missing) < len(s.Voters)
}
