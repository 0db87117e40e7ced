package hostnetwork

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/api/published"
	"github.com/rundigitalplatform/rookery/internal/follow"
	"github.com/rundigitalplatform/rookery/network/listening"
)

// Annotation is on a Node, which only its peer and administrators write. It has a report as JSON.
const Annotation = "rookery.io/listeners"

const (
	// lookEvery is how long a port that has just been opened may go without clients. The kernel tells of none.
	lookEvery = 2 * time.Second
	// firstEphemeral is where the ports begin that Linux gives to clients. A socket there counts only after
	// settleTime, or each DNS question of a pod would be written to the store.
	firstEphemeral, settleTime = 32768, 20 * time.Second
	// maxPorts of a pod bound the size of the Node and of the rules. The lowest count.
	maxPorts = 128
)

// report has the ports of each pod, by NAMESPACE/NAME.
type report map[string][]published.Port

// reportOf returns those of a Node's ports that are on all addresses of an IP family, or of both.
func reportOf(node *corev1.Node) report {
	var r report
	if json.Unmarshal([]byte(node.Annotations[Annotation]), &r) != nil {
		return nil
	}
	for key, ports := range r {
		r[key] = slices.DeleteFunc(ports, func(p published.Port) bool {
			known := p.Protocol == corev1.ProtocolTCP || p.Protocol == corev1.ProtocolUDP
			return !known || !p.Everywhere() || p.First == 0 || p.First != p.Last
		})
	}
	return r
}

// reporter keeps the [Annotation] of this peer's Node. It sleeps while no pod is on the host's network.
type reporter struct {
	cfg      Config
	pods     func() []*corev1.Pod
	loop     *follow.Loop
	firewall *firewall
	// found has the ports of the last look, also those on one address of the machine, which are not reported.
	found atomic.Pointer[report]

	sockets map[uint64]*socket // by inode; belongs to the loop
}

// socket is what is remembered of one, since finding its owner is what costs.
type socket struct {
	since time.Time
	owner *listening.Owner // nil: not looked up yet
}

func newReporter(cfg Config, pods func() []*corev1.Pod, firewall *firewall) *reporter {
	r := &reporter{cfg: cfg, pods: pods, firewall: firewall}
	r.found.Store(&report{})
	r.loop = follow.NewLoop(follow.Config{
		Apply: r.sync, RetryMin: lookEvery, RetryMax: 30 * time.Second,
		Failed: func(err error, pause time.Duration) {
			cfg.Log.Warn("report the ports of services on the host's network", "err", err, "retry", pause)
		},
	})
	return r
}

func (r *reporter) run(ctx context.Context) {
	r.loop.Within(0)
	r.loop.Run(ctx)
}

func (r *reporter) sync(ctx context.Context, _ bool) error {
	node, err := r.cfg.Informers.Nodes().Lister().Get(r.cfg.Self)
	if err != nil {
		return nil // then no pod is here either
	}
	pods := slices.DeleteFunc(r.pods(), func(pod *corev1.Pod) bool { return !serves(pod) })
	found, err := r.look(pods, reportOf(node), time.Now())
	if err != nil {
		return err
	}
	if len(pods) > 0 {
		r.firewall.look(ctx, found.reported()) // before a port is reported
	}
	r.found.Store(&found)
	if err := r.write(ctx, node, found.reported()); err != nil {
		return err
	}
	if len(pods) > 0 || node.Annotations[Annotation] != "" {
		r.loop.Within(lookEvery)
	}
	return nil
}

// look returns the ports of the pods that other machines can reach. Those of the last report have settled.
func (r *reporter) look(pods []*corev1.Pod, last report, now time.Time) (report, error) {
	found := report{}
	if len(pods) == 0 {
		r.sockets = nil
		return found, nil
	}
	all, err := r.cfg.Sockets()
	if err != nil {
		return nil, err
	}
	all = r.settled(all, slices.Concat(slices.Collect(maps.Values(last))...), now)
	unowned := slices.DeleteFunc(slices.Clone(all), func(s listening.Socket) bool { return r.sockets[s.Inode].owner != nil })
	for inode, owner := range r.cfg.Owners(unowned) {
		r.sockets[inode].owner = &owner
	}
	for _, s := range all {
		if pod := podWith(pods, r.sockets[s.Inode].owner.Container); pod != nil {
			found[keyOf(pod)] = append(found[keyOf(pod)], s.Port)
		}
	}
	for key, ports := range found {
		slices.SortFunc(ports, func(a, b published.Port) int {
			return cmp.Or(cmp.Compare(a.First, b.First), cmp.Compare(a.Protocol, b.Protocol), a.Addr.Compare(b.Addr))
		})
		found[key] = slices.Compact(ports)
	}
	return found, nil
}

// settled notes the sockets, and leaves out those on loopback and those that may be a client's.
func (r *reporter) settled(all []listening.Socket, known []published.Port, now time.Time) []listening.Socket {
	before := r.sockets
	r.sockets = map[uint64]*socket{}
	return slices.DeleteFunc(all, func(s listening.Socket) bool {
		r.sockets[s.Inode] = cmp.Or(before[s.Inode], &socket{since: now})
		young := now.Sub(r.sockets[s.Inode].since) < settleTime && !slices.Contains(known, s.Port)
		return s.Port.Addr.IsLoopback() || s.Port.First >= firstEphemeral && young
	})
}

func podWith(pods []*corev1.Pod, container string) *corev1.Pod {
	has := func(c corev1.ContainerStatus) bool {
		return container != "" && strings.HasSuffix(c.ContainerID, "://"+container)
	}
	for _, pod := range pods {
		if slices.ContainsFunc(pod.Status.ContainerStatuses, has) {
			return pod
		}
	}
	return nil
}

// reported are the ports that can answer at another address than the machine's.
func (all report) reported() report {
	out := report{}
	for key, ports := range all {
		ports = slices.DeleteFunc(slices.Clone(ports), func(p published.Port) bool { return !p.Everywhere() })
		if len(ports) > 0 {
			out[key] = ports[:min(len(ports), maxPorts)]
		}
	}
	return out
}

// write changes the annotation, if the Node has another.
func (r *reporter) write(ctx context.Context, node *corev1.Node, ports report) error {
	var value *string // null removes it
	if len(ports) > 0 {
		text, err := json.Marshal(ports)
		if err != nil {
			return fmt.Errorf("encode the ports: %w", err)
		}
		value = new(string(text))
	}
	if had, has := node.Annotations[Annotation]; value == nil && !has || value != nil && *value == had {
		return nil
	}
	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{"annotations": map[string]any{Annotation: value}}})
	if err == nil {
		ctx, cancel := context.WithTimeout(ctx, 30*time.Second) // a call that hangs is one that failed
		defer cancel()
		_, err = r.cfg.Client.Patch(ctx, r.cfg.Self, types.MergePatchType, patch, metav1.PatchOptions{})
	}
	if err != nil {
		return fmt.Errorf("annotate the Node: %w", err)
	}
	return nil
}
