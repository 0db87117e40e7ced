package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"path/filepath"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kruntime "k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	typedcore "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/rundigitalplatform/rookery/node"
	"github.com/rundigitalplatform/rookery/runtime"
	"github.com/rundigitalplatform/rookery/runtime/memory"
)

// hollows are pretended machines: each has a peer's own agent, whose containers are in memory. They take no part in gossip or Raft.
type hollows struct {
	api         kubernetes.Interface
	dir         string
	pods, nodes feed
}

// follow has all of them share one watch of pods and one of Nodes, until ctx ends: real peers do not watch each other.
func (h *hollows) follow(ctx context.Context) error {
	factory := informers.NewSharedInformerFactory(h.api, 0)
	defer factory.Start(ctx.Done())
	return errors.Join(
		h.pods.from(factory.Core().V1().Pods().Informer(), func(obj any) string { return obj.(*corev1.Pod).Spec.NodeName }),
		h.nodes.from(factory.Core().V1().Nodes().Informer(), func(obj any) string { return obj.(*corev1.Node).Name }))
}

// feed gives each machine the changes of its own objects. None is deleted.
type feed struct {
	to sync.Map // by name: chan watch.Event
}

func (f *feed) from(all cache.SharedIndexInformer, owner func(obj any) string) error {
	send := func(obj any) {
		if events, ok := f.to.Load(owner(obj)); ok {
			events.(chan watch.Event) <- watch.Event{Type: watch.Modified, Object: obj.(kruntime.Object)}
		}
	}
	_, err := all.AddEventHandler(cache.ResourceEventHandlerFuncs{AddFunc: send, UpdateFunc: func(_, obj any) { send(obj) }})
	return err
}

func (f *feed) into(factory informers.SharedInformerFactory, name string, kind, none kruntime.Object) {
	events := make(chan watch.Event, 16)
	f.to.Store(name, events)
	factory.InformerFor(kind, func(kubernetes.Interface, time.Duration) cache.SharedIndexInformer {
		return cache.NewSharedIndexInformer(cache.ToListWatcherWithWatchListSemantics(&cache.ListWatch{
			ListWithContextFunc: func(context.Context, metav1.ListOptions) (kruntime.Object, error) { return none, nil },
			WatchFuncWithContext: func(context.Context, metav1.ListOptions) (watch.Interface, error) {
				return watch.NewProxyWatcher(events), nil
			},
		}, f), kind, 0, cache.Indexers{cache.NamespaceIndex: cache.MetaNamespaceIndexFunc})
	})
}

// IsWatchListSemanticsUnSupported has informers list first.
func (*feed) IsWatchListSemanticsUnSupported() bool { return true }

// run is the n-th machine, until ctx ends.
func (h *hollows) run(ctx context.Context, n int) error {
	name := fmt.Sprint("hollow-", n)
	factory := informers.NewSharedInformerFactory(h.api, 0)
	defer factory.Shutdown()
	h.pods.into(factory, name, &corev1.Pod{}, &corev1.PodList{})
	h.nodes.into(factory, name, &corev1.Node{}, &corev1.NodeList{})
	machine := memory.New(memory.Config{Images: []runtime.Image{{ID: "sha256:1", Names: []string{"localhost/hello:1"}}}})
	defer machine.Close()
	agent, err := node.New(node.Config{
		Name: name, Dir: filepath.Join(h.dir, name), Client: silent{h.api}, Informers: factory, Runtime: machine.Runtime("bench"),
		Network: &hollowNetwork{last: netip.AddrFrom4([4]byte{10, byte(100 + n>>8), byte(n), 1}), pods: map[string]netip.Addr{}},
		Labels:  map[string]string{"hollow": "yes"}, Version: "v1.37.0", Logger: slog.New(slog.DiscardHandler),
		ClusterDNS: netip.MustParseAddr("10.43.0.10"),
	})
	if err != nil {
		return err
	}
	factory.Start(ctx.Done())
	return agent.Run(ctx)
}

// silent is a client that sends no events: a peer takes few from outside.
type (
	silent       struct{ kubernetes.Interface }
	silentCore   struct{ typedcore.CoreV1Interface }
	silentEvents struct{ typedcore.EventInterface }
)

func (s silent) CoreV1() typedcore.CoreV1Interface { return silentCore{s.Interface.CoreV1()} }

func (s silentCore) Events(namespace string) typedcore.EventInterface {
	return silentEvents{s.CoreV1Interface.Events(namespace)}
}

func (silentEvents) CreateWithEventNamespace(e *corev1.Event) (*corev1.Event, error) {
	return e, nil
}

// hollowNetwork gives out addresses that lead nowhere.
type hollowNetwork struct {
	mu   sync.Mutex
	last netip.Addr
	pods map[string]netip.Addr
}

func (h *hollowNetwork) Attach(_ context.Context, uid string, _ int, _ []corev1.ContainerPort) ([]netip.Addr, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.pods[uid].IsValid() {
		h.last = h.last.Next()
		h.pods[uid] = h.last
	}
	return []netip.Addr{h.pods[uid]}, nil
}

func (*hollowNetwork) Detach(context.Context, string) error               { return nil }
func (*hollowNetwork) Reconcile(context.Context, func(string) bool) error { return nil }
