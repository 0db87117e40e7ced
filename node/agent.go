package node

import (
	"cmp"
	"context"
	"log/slog"
	"os"
	"sync"
	"time"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes/scheme"
	typedbatch "k8s.io/client-go/kubernetes/typed/batch/v1"
	corelisters "k8s.io/client-go/listers/core/v1"
	nodelisters "k8s.io/client-go/listers/node/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"

	"github.com/rundigitalplatform/rookery/internal/follow"
	"github.com/rundigitalplatform/rookery/node/devices"
	"github.com/rundigitalplatform/rookery/node/images"
	"github.com/rundigitalplatform/rookery/node/layers"
	"github.com/rundigitalplatform/rookery/node/mounts"
	"github.com/rundigitalplatform/rookery/node/podcerts"
	"github.com/rundigitalplatform/rookery/node/probe"
	"github.com/rundigitalplatform/rookery/node/usage"
	"github.com/rundigitalplatform/rookery/runtime"
)

// Agent runs the pods of one peer.
type Agent struct {
	cfg Config
	log *slog.Logger
	api api

	recursiveReadOnly bool // the kernel can

	contents
	reporting
	images    *images.Manager
	copies    imageCopies
	carried   carriedImage
	layers    *layers.Keeper
	prober    *probe.Prober
	node      *registrar
	usage     *usage.Sampler
	ledger    *ledger
	plugins   plugins
	pressure  *pressure
	sharing   sharing
	processes processWatch
	// reclaim removes from the disk what nobody needs, and returns how many bytes that were.
	reclaim func(ctx context.Context) (freed int64, err error)

	mu      sync.Mutex
	ctx     context.Context // of Run; nil before
	closed  bool
	wg      sync.WaitGroup
	workers map[types.UID]*worker
	list    list
	repair  repair
}

// contents are of pods' volumes.
type contents struct {
	mounts    *mounts.Manager
	objects   *objects
	followed  *followed
	certs     *podcerts.Manager
	exclusive exclusiveClaims
}

// reporting is how the API hears of pods.
type reporting struct {
	writer *writer
	events record.EventRecorder
	caster record.EventBroadcaster
}

// api is what the agent reads of it.
type api struct {
	pods       corelisters.PodLister
	informer   cache.SharedIndexInformer // of pods
	services   corelisters.ServiceLister
	namespaces corelisters.NamespaceLister
	classes    nodelisters.RuntimeClassLister
	synced     []cache.InformerSynced
}

// list is what is known of the engine's list of all sandboxes.
type list struct {
	turn      sync.Mutex // held while one is taken in
	reconcile sync.Once  // the network, at the first one
	trial     sync.Once  // begins after the first one
	known     bool       // the engine told once what runs
	apart     bool       // it cannot tell of all at once, for a sandbox hangs: each pod asks for its own
	// While that is so:
	lookAgain time.Time     // when the pods that are known do
	accounted bool          // each pod directory is a known pod's, so no sandbox without a pod has a volume
	late      error         // how the last list of all took too long, where no pod is known that held it up; else nil
	again     time.Time     // when the next one is made, if late
	pause     time.Duration // from the last one until then
	orphans   map[string]bool
}

// repair is that of the engine's storage.
type repair struct {
	turn    sync.Mutex // held while it is looked at
	done    bool       // under turn
	damages []damage   // what was broken
}

// New prepares an agent and registers with the informers. It has no other effect.
func New(cfg Config) (*Agent, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	cfg.Host.PodCIDRs, cfg.Host.Unenforced = cfg.PodCIDRs, runtime.UnenforcedBy(cfg.Runtime)
	core := cfg.Informers.Core().V1()
	a := &Agent{
		cfg:       cfg,
		log:       cfg.Logger,
		api:       api{pods: core.Pods().Lister(), informer: core.Pods().Informer(), services: core.Services().Lister()},
		prober:    probe.NewProber(),
		workers:   map[types.UID]*worker{},
		sharing:   sharing{offers: map[types.UID]offer{}, guests: map[*worker]string{}},
		list:      list{orphans: map[string]bool{}},
		reporting: reporting{caster: record.NewBroadcaster()},
	}
	a.recursiveReadOnly = mounts.RecursiveReadOnly()
	a.api.synced = []cache.InformerSynced{a.api.informer.HasSynced, core.Services().Informer().HasSynced}
	a.events = a.caster.NewRecorder(scheme.Scheme, v1.EventSource{Component: "kubelet", Host: cfg.Name})
	a.mounts = mounts.New(cfg.Dir, tokens{cfg.Client}, cfg.Volumes)
	a.mounts.UseDataDir(cfg.DataDir)
	a.mounts.UseLabel(cfg.Host.FileLabel)
	a.mounts.UseListers(core.PersistentVolumeClaims().Lister(), core.PersistentVolumes().Lister())
	a.mounts.UseNamespaces(core.Namespaces().Lister())
	a.certs = podcerts.New(podcerts.Config{
		Node: cfg.Name, Client: cfg.Client, Nodes: core.Nodes(), Events: a.events,
		Answered: func(pod types.UID) { a.filesChanged([]types.UID{pod}) },
		Go:       func(f func(context.Context)) { a.spawn(func() { f(a.ctx) }) },
	})
	a.mounts.UseCertificates(a.certs)
	a.objects = newObjects(cfg.Client, a.mounts.PodDir, cfg.Secrets)
	a.mounts.UseSecrets(a.objects.unkeptSecret)
	a.mounts.WithholdShares(cfg.WithholdShares)
	a.followed = newFollowed(cfg.Client, a.objects.news, a.filesChanged)
	a.objects.read = a.followed.read
	table, err := devices.New(cfg.Resources.Devices)
	if err != nil {
		return nil, err
	}
	thresholds, err := cfg.Resources.Eviction.Thresholds()
	if err != nil {
		return nil, err
	}
	a.ledger, a.pressure = newLedger(table), newPressure(a, thresholds)
	a.node = newRegistrar(cfg, core.Nodes(), a.log)
	if a.images, err = a.newImages(); err != nil {
		return nil, err
	}
	a.node.images, a.copies = a.images.List, a.newImageCopies()
	a.api.classes = cfg.Informers.Node().V1().RuntimeClasses().Lister()
	a.api.synced = append(a.api.synced, cfg.Informers.Node().V1().RuntimeClasses().Informer().HasSynced)
	a.api.namespaces = core.Namespaces().Lister()
	a.api.synced = append(a.api.synced, core.Namespaces().Informer().HasSynced)
	a.node.devices, a.node.thresholds, a.node.pressure = table, thresholds, a.pressure.Conditions
	a.plugins = a.newPlugins()
	a.node.plugins = a.plugins.Manager
	a.node.gate, a.node.occupied = a.newGate(), a.runsContainers
	a.reclaim = a.Reclaim
	a.layers = &layers.Keeper{
		Peer: cfg.Name, Pods: a.api.pods, Namespaces: a.api.namespaces, Workloads: cmp.Or(cfg.Workloads, cfg.Client.AppsV1()),
		Jobs: cmp.Or[typedbatch.JobsGetter](cfg.Jobs, cfg.Client.BatchV1()),
	}
	a.layers.Engine, _ = cfg.Runtime.(runtime.Layers)
	a.writer = newWriter(cfg.Client, a.api.pods, a.log)
	a.usage = usage.NewSampler(a.sample, a.files)
	return a, nil
}

// Engine is nil while the container engine answers, else why it does not.
func (a *Agent) Engine() error {
	a.node.mu.Lock()
	defer a.node.mu.Unlock()
	return a.node.engine
}

// EngineInfo is what the container engine said of itself when it was last there anew; zero: it
// has not yet.
func (a *Agent) EngineInfo() runtime.Info {
	a.node.mu.Lock()
	defer a.node.mu.Unlock()
	return a.node.info
}

// Run runs pods until ctx ends. Containers live on after that; the next Run adopts
// them. It returns when all that it started is gone.
func (a *Agent) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	a.mu.Lock()
	a.ctx = ctx
	a.mu.Unlock()
	sink := a.startEvents(ctx)
	defer sink()
	defer a.close()
	defer cancel()

	// Its disk is watched before there is a pod. A full one is no reason to end.
	if err := os.MkdirAll(a.cfg.Dir, 0o700); err != nil {
		a.log.Warn("make the directory of pods", "err", err)
	}
	a.resumePlugins()
	a.spawn(func() { a.writer.run(ctx) })
	a.spawn(func() { a.node.run(ctx) })
	if a.cfg.AwaitState != nil {
		a.cfg.AwaitState(ctx)
	}
	if !cache.WaitForCacheSync(ctx.Done(), a.api.synced...) {
		return nil
	}
	stop, err := follow.Watch(ctx, a.log, follow.Handlers{a.api.informer: cache.ResourceEventHandlerFuncs{
		AddFunc:    func(obj any) { a.podChanged(obj.(*v1.Pod)) },
		UpdateFunc: func(_, obj any) { a.podChanged(obj.(*v1.Pod)) },
		DeleteFunc: func(obj any) {
			if pod, ok := follow.Last(obj).(*v1.Pod); ok {
				a.podDeleted(pod)
			}
		},
	}})
	defer stop()
	if err != nil || ctx.Err() != nil {
		return err
	}
	a.spawn(func() { a.pressure.run(ctx) })
	a.spawn(func() { a.plugins.watch.loop.Run(ctx) })
	a.spawn(func() { a.plugins.claims.Run(ctx) })
	a.spawn(func() { a.holdToLimits(ctx) })
	a.spawn(func() { a.watchClock(ctx) })
	a.spawn(func() { a.followResolvConf(ctx) })
	a.spawn(func() { a.keepImages(ctx) }) // not before the pods are known, whose images it must keep
	a.watchRuntime(ctx)
	return nil
}

// spawn runs f unless the agent is closing; close waits for it.
func (a *Agent) spawn(f func()) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed {
		return false
	}
	a.wg.Go(f)
	return true
}

func (a *Agent) close() {
	a.mu.Lock()
	a.closed = true
	workers := a.workers
	a.workers = map[types.UID]*worker{}
	a.mu.Unlock()
	a.wg.Wait() // the workers' contexts have ended with that of Run
	for _, w := range workers {
		w.state.close() // it has no owner any more
	}
}

// isClosed: the workers are gone, although their pods run on.
func (a *Agent) isClosed() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.closed
}

func (a *Agent) worker(uid types.UID) *worker {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.workers[uid]
}

func (a *Agent) allWorkers() []*worker {
	a.mu.Lock()
	defer a.mu.Unlock()
	out := make([]*worker, 0, len(a.workers))
	for _, w := range a.workers {
		out = append(out, w)
	}
	return out
}

// isListed: it is known what runs, but for pods that hang.
func (a *Agent) isListed() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.list.known || a.list.apart
}

func (a *Agent) podChanged(pod *v1.Pod) {
	a.tellNeighbours(pod)
	if pod.Spec.NodeName != a.cfg.Name {
		return
	}
	a.mu.Lock()
	if a.closed {
		a.mu.Unlock()
		return
	}
	w := a.workers[pod.UID]
	if w == nil {
		w = newWorker(a, pod)
		a.workers[pod.UID] = w
	}
	a.mu.Unlock()
	w.send(func(s *podState) { s.update(pod) })
}

func (a *Agent) podDeleted(pod *v1.Pod) {
	if w := a.worker(pod.UID); w != nil {
		w.send((*podState).deleted)
	}
}

// drop forgets a pod of which nothing is left.
func (a *Agent) drop(w *worker) {
	a.mu.Lock()
	if a.workers[w.uid] == w {
		delete(a.workers, w.uid)
	}
	a.mu.Unlock()
	a.sharing.forget(w)
	a.writer.forget(w.uid)
	a.ledger.release(w.uid)
	a.exclusive.forget(w.uid)
	a.unfollow(w.uid)
}

// follow has the pod's files follow the objects that they are made from.
func (a *Agent) follow(pod *v1.Pod) {
	a.mu.Lock()
	ctx := a.ctx
	a.mu.Unlock()
	a.followed.pod(ctx, pod.UID, projected(pod), a.spawn)
}

func (a *Agent) unfollow(uid types.UID) {
	a.followed.gone(uid)
	a.certs.Forget(uid)
}

// CertificateFaults calls report for each signer that leaves pods without a current certificate. id stays the same while
// the fault lasts.
func (a *Agent) CertificateFaults(report func(id, what, do string)) { a.certs.Faults(report) }

func (a *Agent) filesChanged(pods []types.UID) {
	for _, uid := range pods {
		if w := a.worker(uid); w != nil {
			w.send((*podState).refresh)
		}
	}
}

// serviceList is what pods see of Services in their environment.
func (a *Agent) serviceList() []*v1.Service {
	list, err := a.api.services.List(everything())
	if err != nil {
		a.log.Error("list services", "err", err) // a lister cannot fail but by a programming error
		return nil
	}
	return list
}

// callTimeout bounds a call of the engine that should take well under a second;
// generous, for an SD card under load.
const callTimeout = 2 * time.Minute
