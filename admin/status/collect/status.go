package collect

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/admin/status"
	"github.com/rundigitalplatform/rookery/admin/status/netcheck"
	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/api/alias"
)

// Judge knows the problems of the site. [monitor.Monitor] is one.
type Judge interface {
	Status(ctx context.Context) (problems, remarks []adminwire.Problem)
}

// Status sums up what this peer knows; it works without quorum too.
func (c *Collector) Status(ctx context.Context, judge Judge) adminapi.Status {
	var asking sync.WaitGroup
	var problems, remarks []adminwire.Problem
	var engine string
	asking.Go(func() { problems, remarks = judge.Status(ctx) })
	asking.Go(func() { engine, _ = c.engineStatus(ctx) })
	s := c.summary()
	s.Pods = c.pods(ctx)
	if s.Quorum = c.hasQuorum(ctx); s.Quorum {
		s.Missing = nil
	}
	for _, path := range c.cfg.Network.Paths(ctx, false) {
		if path.MTU > 0 {
			s.Paths = append(s.Paths, fmt.Sprintf("to %s (%s): %s", path.Peer, path.To, netcheck.Smaller(path)))
		}
	}
	var unread error
	s.Digest, s.Revision, unread = c.cfg.Store.Digest(0)
	asking.Wait()
	s.Engine, s.Problems, s.Remarks = engine, problems, remarks
	for _, p := range (status.Facts{Status: adminapi.Status{Peer: s.Peer}, State: unread}).Own() {
		if !slices.ContainsFunc(s.Problems, func(judged adminwire.Problem) bool { return judged.ID == p.ID }) {
			s.Problems = append(s.Problems, p.WithObject())
		}
	}
	claims, _ := c.cfg.Informers.Core().V1().PersistentVolumeClaims().Lister().List(labels.Everything()) // a cache does not fail
	for i, line := range s.Pods.Waiting {
		namespace, _, _ := strings.Cut(line, "/")
		s.Pods.Waiting[i] = alias.NewSet(alias.All(claims)).Quoted(namespace, line)
	}
	s.Survival = status.Survival(s, c.volumeRisks(len(s.Peers)))
	if c.cfg.Parts.SiteAddresses != nil {
		s.Addresses = c.cfg.Parts.SiteAddresses()
		s.Survival.Note = status.AddressNote(s)
		s.Addresses = status.SoundStandbys(s)
	}
	return s
}

func (c *Collector) volumeRisks(peers int) []adminapi.Risk {
	core := c.cfg.Informers.Core().V1()
	volumes, err := core.PersistentVolumes().Lister().List(labels.Everything())
	if err != nil {
		return []adminapi.Risk{{What: "it is not known which volumes are local: " + err.Error()}}
	}
	claims := core.PersistentVolumeClaims().Lister()
	risks := status.LocalVolumes(volumes, claims)
	if peers == 2 {
		risks = append(risks, status.VolumesOfTwo(volumes, claims)...)
	}
	return risks
}

// summary is the part of a status that is known at once.
func (c *Collector) summary() adminapi.Status {
	raft := c.cfg.Store.Status()
	s := adminapi.Status{
		Peer: c.cfg.Daemon.Name, Version: c.cfg.Daemon.Version, Leader: raft.Leader, Term: raft.Term, Missing: raft.Missing,
		Peers: c.cfg.Roster.Info(), Network: c.cfg.Network.Backend(),
	}
	if want := c.cfg.Parts.Backend(); want != s.Network {
		s.Change = want
	}
	return s
}

func (c *Collector) hasQuorum(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	return c.cfg.Store.Sync(ctx) == nil
}

// engineStatus is what Podman is, and how. It is asked for next to nothing: what it says of itself
// costs it a look at each container and several programs that it starts.
func (c *Collector) engineStatus(ctx context.Context) (name string, e status.Engine) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	e = status.Engine{
		Ping: c.cfg.Parts.Ping(ctx), Failed: c.cfg.Agent.Engine() != nil,
		Hanging: slices.Sorted(maps.Keys(c.cfg.Agent.Hanging())),
	}
	switch info := c.cfg.Agent.EngineInfo(); {
	case e.Down():
		return "podman does not answer", e
	case info.Name == "": // the agent has only just begun
		return "podman", e
	default:
		return fmt.Sprintf("%s %s, %s", info.Name, info.Version, info.OCIRuntime), e
	}
}

// pods counts what the local copy of the API says, so also on an island.
func (c *Collector) pods(ctx context.Context) adminapi.Pods {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	pods, err := c.cfg.Informers.Core().V1().Pods().Lister().List(labels.Everything())
	if err != nil {
		c.cfg.Log.Error("pods are not readable", "err", err)
	}
	for i, pod := range pods {
		if unready := c.cfg.Parts.UnreadyPod; unready != nil && podutil.IsPodReady(pod) {
			if actual, is := unready(pod.UID); is {
				pods[i] = &corev1.Pod{ObjectMeta: pod.ObjectMeta, Spec: pod.Spec, Status: actual}
			}
		}
		if fenced := c.cfg.Parts.FencedPod; fenced != nil && podutil.IsPodReady(pod) && fenced(pod.Namespace, pod.Name) {
			pods[i] = &corev1.Pod{ObjectMeta: pod.ObjectMeta, Spec: pod.Spec}
			pods[i].Status.Reason, pods[i].Status.Message = "Fenced", "this peer has no lease"
		}
	}
	return status.Pods(pods, time.Now(), func(pod *corev1.Pod) string {
		return status.LastWarning(slices.DeleteFunc(c.cfg.Objects.Events(ctx, pod), func(e corev1.Event) bool {
			return e.Type != corev1.EventTypeWarning
		}))
	})
}
