// Package metrics is what a peer says of itself at /metrics, beside what Go and Kubernetes' packages say: Raft, the
// other peers, its pods. It is read when somebody asks and costs nothing else. docs/reference/metrics.md lists it.
package metrics

import (
	"log/slog"

	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	corelisters "k8s.io/client-go/listers/core/v1"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"

	"github.com/rundigitalplatform/rookery/cluster"
	"github.com/rundigitalplatform/rookery/control/apiserver"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// Config is where the figures come from; all of it is required, and answers from memory.
type Config struct {
	Self, Version string
	Raft          func() raftstore.Status
	Members       func() []cluster.Member
	// Behind is how many log entries a peer lacks.
	Behind   func(cluster.Member) uint64
	Refusals func() apiserver.Refusals
	Pods     corelisters.PodLister
	Log      *slog.Logger
}

// Collector is a prometheus.Collector.
type Collector struct {
	cfg Config
	build, leader, quorum, term, committed, applied, revision, peers, pods,
	ready, behind, refused *prometheus.Desc
}

// observed is one reading.
type observed struct {
	leader, quorum           bool
	term, committed, applied uint64
	revision                 int64
	peers                    map[cluster.State]int
	podsByPhase              map[corev1.PodPhase]int
	podsReady                int
	behind                   map[string]uint64
	refused                  apiserver.Refusals
}

// New returns a collector that the caller registers.
func New(cfg Config) *Collector {
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc("rookery_"+name, help, labels, nil)
	}
	return &Collector{
		cfg:       cfg,
		build:     desc("build_info", "Always 1; the label is the version.", "version"),
		leader:    desc("raft_leader", "1 on the peer that leads."),
		quorum:    desc("raft_quorum", "1 if this peer knows a leader and reaches a majority of the voters."),
		term:      desc("raft_term", "The term of leadership."),
		committed: desc("raft_commit_index", "The newest log entry that this peer knows to be committed."),
		applied:   desc("raft_applied_index", "The newest log entry in this peer's state."),
		revision:  desc("store_revision", "The revision of this peer's state."),
		peers:     desc("peers", "Peers as this one sees them, itself included.", "state"),
		pods:      desc("pods", "Pods bound to this peer.", "phase"),
		ready:     desc("pods_ready", "Pods bound to this peer that are ready."),
		behind:    desc("raft_peer_lag_entries", "Log entries that a living peer lacks of this one's.", "peer"),
		refused:   desc("api_refused_total", "Requests that were answered with 429.", "reason"),
	}
}

func (m *Collector) all() []*prometheus.Desc {
	return []*prometheus.Desc{
		m.build, m.leader, m.quorum, m.term, m.committed, m.applied, m.revision, m.peers, m.pods, m.ready, m.behind,
		m.refused,
	}
}

// Describe implements prometheus.Collector.
func (m *Collector) Describe(out chan<- *prometheus.Desc) {
	for _, d := range m.all() {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (m *Collector) Collect(out chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	o := m.observe()
	gauge(m.build, 1, m.cfg.Version)
	gauge(m.leader, number(o.leader))
	gauge(m.quorum, number(o.quorum))
	gauge(m.term, float64(o.term))
	gauge(m.committed, float64(o.committed))
	gauge(m.applied, float64(o.applied))
	gauge(m.revision, float64(o.revision))
	for state, n := range o.peers {
		gauge(m.peers, float64(n), state.String())
	}
	for phase, n := range o.podsByPhase {
		gauge(m.pods, float64(n), string(phase))
	}
	gauge(m.ready, float64(o.podsReady))
	for peer, n := range o.behind {
		gauge(m.behind, float64(n), peer)
	}
	out <- prometheus.MustNewConstMetric(m.refused, prometheus.CounterValue, float64(o.refused.Requests), "busy")
	out <- prometheus.MustNewConstMetric(m.refused, prometheus.CounterValue, float64(o.refused.Events), "events")
}

func number(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// observe reads what this peer knows, from memory.
func (m *Collector) observe() observed {
	raft := m.cfg.Raft()
	o := observed{
		leader: raft.Leader == raft.Name, quorum: raft.Leader != "" && len(raft.Missing) <= (len(raft.Voters)-1)/2,
		term: raft.Term, committed: raft.Committed, applied: raft.Applied, revision: raft.Revision,
		peers: map[cluster.State]int{}, podsByPhase: map[corev1.PodPhase]int{}, behind: map[string]uint64{},
		refused: m.cfg.Refusals(),
	}
	for _, peer := range m.cfg.Members() {
		o.peers[peer.State]++
		if !peer.Self && peer.State.Up() {
			o.behind[peer.Name] = m.cfg.Behind(peer)
		}
	}
	pods, err := m.cfg.Pods.List(labels.Everything())
	if err != nil {
		m.cfg.Log.Error("pods are not readable", "err", err)
	}
	for _, pod := range pods {
		if pod.Spec.NodeName != m.cfg.Self {
			continue
		}
		o.podsByPhase[pod.Status.Phase]++
		if podutil.IsPodReady(pod) {
			o.podsReady++
		}
	}
	return o
}
