// Package hostnetwork lets the peers pass for the one host of Docker. Each peer reports the ports at which its Compose
// services on the host's network listen, and tells package network/services what is to answer at the site's address, at
// host-gateway, and at the fixed addresses of projects. See docs/design/host-network.md.
package hostnetwork

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	coreinformers "k8s.io/client-go/informers/core/v1"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/api/compose"
	"github.com/rundigitalplatform/rookery/api/published"
	"github.com/rundigitalplatform/rookery/internal/follow"
	"github.com/rundigitalplatform/rookery/network/listening"
	"github.com/rundigitalplatform/rookery/network/services"
)

// Config is what a [Keeper] needs. All is required, and only Sockets, Owners, ExemptsNAT and Opens may block.
type Config struct {
	Self      string
	Informers coreinformers.Interface
	Client    corev1client.NodeInterface
	Networks  []netip.Prefix // of pods and Services
	Alive     func(peer string) bool
	// Attached are the addresses of this peer's pods, by UID.
	Attached func() map[string][]netip.Addr
	// Site is what else answers at the site's address.
	Site func() services.Site
	// Sockets and Owners are those of package listening.
	Sockets func() ([]listening.Socket, error)
	Owners  func([]listening.Socket) map[uint64]listening.Owner
	// ExemptsNAT tells whether the machine's firewall lets translated connections pass unjudged.
	ExemptsNAT func() (bool, error)
	// Opens returns those of some ports at which such a firewall would refuse no client anyway.
	Opens func(context.Context, []published.Port) ([]published.Port, error)
	// Changed has [Keeper.Rules] asked anew.
	Changed func()
	Log     *slog.Logger
}

// Keeper is one peer's part. Its methods may be called concurrently.
type Keeper struct {
	cfg      Config
	reporter *reporter
	firewall *firewall

	mu      sync.Mutex
	written services.Hosts
	wrote   chan struct{} // closed when written is replaced
}

// The index of this peer's pods that belong to a project, and its one key.
const index, here = "rookery-hostnetwork/here", "here"

// New returns a keeper that does nothing until Run. The informers must not have been started.
func New(cfg Config) (*Keeper, error) {
	k := &Keeper{cfg: cfg, firewall: &firewall{cfg: cfg}, wrote: make(chan struct{})}
	k.reporter = newReporter(cfg, k.pods, k.firewall)
	cfg.Informers.Nodes().Informer() // asks the factory for them
	cfg.Informers.Namespaces().Informer()
	cfg.Informers.Services().Informer()
	err := cfg.Informers.Pods().Informer().AddIndexers(cache.Indexers{index: func(obj any) ([]string, error) {
		if pod, ok := obj.(*corev1.Pod); ok && composed(pod) && pod.Spec.NodeName == cfg.Self {
			return []string{here}, nil
		}
		return nil, nil
	}})
	if err != nil {
		return nil, fmt.Errorf("index the pods of projects: %w", err)
	}
	return k, nil
}

func composed(pod *corev1.Pod) bool { return pod.Labels[compose.ProjectLabel] == pod.Namespace }

// pods are this peer's that belong to a project.
func (k *Keeper) pods() (all []*corev1.Pod) {
	found, _ := k.cfg.Informers.Pods().Informer().GetIndexer().ByIndex(index, here) // New has added the index
	for _, obj := range found {
		all = append(all, obj.(*corev1.Pod))
	}
	return all
}

// Run reports this peer's ports while write, which writes the rules, runs. That begins when all objects are known: rules
// from half of them would cut the clients of an earlier daemon's.
func (k *Keeper) Run(ctx context.Context, write func(context.Context) error) error {
	inf := k.cfg.Informers
	stop, err := follow.Watch(ctx, k.cfg.Log, follow.Handlers{
		inf.Pods().Informer():       follow.Each(k.podChanged),
		inf.Nodes().Informer():      k.onChange(nodeFacts),
		inf.Namespaces().Informer(): k.onChange(namespaceFacts),
	})
	defer stop()
	if err != nil || ctx.Err() != nil {
		return err
	}
	var earlier report // an earlier daemon's
	if self, err := inf.Nodes().Lister().Get(k.cfg.Self); err == nil {
		earlier = reportOf(self)
	}
	k.firewall.look(ctx, earlier)
	ctx, cancel := context.WithCancel(ctx)
	var reporting sync.WaitGroup
	defer reporting.Wait()
	defer cancel()
	reporting.Go(func() { k.reporter.run(ctx) })
	return write(ctx)
}

func (k *Keeper) podChanged(obj any) {
	pod, ok := obj.(*corev1.Pod)
	if !ok || !composed(pod) {
		return
	}
	if pod.Spec.HostNetwork || pod.Spec.NodeName == k.cfg.Self {
		k.cfg.Changed()
	}
	if pod.Spec.HostNetwork && pod.Spec.NodeName == k.cfg.Self {
		k.reporter.loop.Changed(lookEvery / 4)
	}
}

func nodeFacts(obj any) string {
	node := obj.(*corev1.Node)
	return fmt.Sprint(node.Annotations[Annotation], ingressPorts(node), node.Spec.PodCIDRs, node.Status.Addresses)
}

func namespaceFacts(obj any) string {
	return obj.(*corev1.Namespace).Annotations[compose.GatewayAnnotation]
}

// onChange follows objects of which only these facts matter.
func (k *Keeper) onChange(facts func(obj any) string) cache.ResourceEventHandler {
	changed := func(any) { k.cfg.Changed() }
	return cache.ResourceEventHandlerFuncs{AddFunc: changed, DeleteFunc: changed, UpdateFunc: func(was, is any) {
		if facts(was) != facts(is) {
			changed(is)
		}
	}}
}

// Written is [services.Publishing.HostsWritten].
func (k *Keeper) Written(hosts services.Hosts) {
	k.mu.Lock()
	defer k.mu.Unlock()
	close(k.wrote)
	k.written, k.wrote = hosts, make(chan struct{})
}

// admitTime bounds the wait of a pod for its gateway. Few pods need one, so none is kept from starting for it.
const admitTime = 2 * time.Second

// Admit returns when the rules have the gateways of all pods that have an address: a first connection may be the only one.
func (k *Keeper) Admit(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, admitTime)
	defer cancel()
	wanted := podsOf(k.gateways())
	for ctx.Err() == nil {
		k.mu.Lock()
		written, wrote := podsOf(k.written.Gateways), k.wrote
		k.mu.Unlock()
		current := podsOf(k.gateways())
		lacks := func(pod netip.Addr) bool { return slices.Contains(current, pod) && !slices.Contains(written, pod) }
		if !slices.ContainsFunc(wanted, lacks) {
			return
		}
		k.cfg.Changed()
		select {
		case <-wrote:
		case <-ctx.Done():
		}
	}
}

func podsOf(gateways []services.Gateway) (all []netip.Addr) {
	for _, g := range gateways {
		all = append(all, g.Pods...)
	}
	return all
}
