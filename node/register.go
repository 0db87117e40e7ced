package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/strategicpatch"
	coreinformers "k8s.io/client-go/informers/core/v1"
	nodeutil "k8s.io/component-helpers/node/util"

	"github.com/rundigitalplatform/rookery/internal/follow"
	"github.com/rundigitalplatform/rookery/node/deviceplugin"
	"github.com/rundigitalplatform/rookery/node/devices"
	"github.com/rundigitalplatform/rookery/node/eviction"
	"github.com/rundigitalplatform/rookery/node/fence"
	"github.com/rundigitalplatform/rookery/node/trial"
	"github.com/rundigitalplatform/rookery/runtime"
)

// registrar keeps this peer's Node object right. It writes when something changed
// and never to say that it is alive: that is gossip's. A Node that others declared
// not ready while its peer is well is set right again.
type registrar struct {
	cfg  Config
	inf  coreinformers.NodeInformer
	log  *slog.Logger
	loop *follow.Loop
	// refuted is when the loop last overwrote the leader's Unknown.
	refuted time.Time

	mu       sync.Mutex
	engine   error     // why the engine is not there; nil: it is
	answered time.Time // when it last did; zero: never
	info     runtime.Info
	images   func() []runtime.Image // that are here, the largest first; set before run
	asked    bool                   // the engine answered or failed once
	again    time.Time              // when it is asked again what it is; zero: not
	stopping bool                   // the machine is about to stop
	total    v1.ResourceList

	devices    *devices.Table
	plugins    *deviceplugin.Manager
	thresholds []eviction.Threshold
	pressure   func() []v1.NodeConditionType
	gate       *trial.Gate
	occupied   func() bool // containers run here
}

// store is where the engine keeps images and containers; empty: not known, or not here.
func (r *registrar) store() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.info.StoreDir
}

func newRegistrar(cfg Config, inf coreinformers.NodeInformer, log *slog.Logger) *registrar {
	inf.Informer() // asks the factory for it
	r := &registrar{cfg: cfg, inf: inf, log: log, total: capacity(cfg)}
	r.loop = follow.NewLoop(follow.Config{
		Apply: r.sync, RetryMin: time.Second, RetryMax: 30 * time.Second,
		Failed: func(err error, pause time.Duration) {
			log.Warn("update node", "node", cfg.Name, "err", err, "retry", pause)
		},
	})
	return r
}

// checkNode is how often facts about the machine are looked at, such as devices.
const checkNode = 10 * time.Second

// run blocks until ctx ends.
func (r *registrar) run(ctx context.Context) {
	stop, err := follow.Watch(ctx, r.log, follow.Handlers{r.inf.Informer(): follow.Each(r.changed)})
	defer stop()
	if err != nil {
		r.log.Error("watch nodes", "err", err) // it is looked at every few seconds all the same
	}
	r.kick()
	r.loop.Run(ctx)
}

func (r *registrar) sync(ctx context.Context, _ bool) error {
	if r.unasked() {
		r.ask(ctx, r.cfg.Runtime)
	}
	err := r.ensure(ctx)
	if err == nil {
		r.loop.Within(checkNode)
	}
	return err
}

// askAgain is when what one container that hangs may hold up is asked again of the engine: each
// try leaves it with a thread that waits.
const askAgain = 5 * time.Minute

// ask asks the engine what it is. A single container that hangs may keep it from saying so.
func (r *registrar) ask(ctx context.Context, engine runtime.Runtime) {
	call, cancel := context.WithTimeout(ctx, listTime)
	defer cancel()
	info, err := engine.Info(call)
	again := time.Time{}
	if errors.Is(err, context.DeadlineExceeded) {
		if err = ping(ctx, engine); err == nil {
			again = time.Now().Add(askAgain)
		}
	} else if err == nil {
		r.mu.Lock()
		r.info = info
		r.mu.Unlock()
		if r.cfg.Trial.Program != nil {
			r.gate.Engine(info)
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.asked, r.again = true, again
	if !r.busy(err) {
		r.engine = err
	}
}

// busyFor is for how long an engine may be late with every answer before the Node says so: a busy machine is
// not a broken one, and nothing would be placed there.
const busyFor = time.Minute

// busy: the engine was only late, and had answered not long before. Called with mu.
func (r *registrar) busy(err error) bool {
	if err == nil {
		r.answered = time.Now()
	}
	return errors.Is(err, context.DeadlineExceeded) && r.engine == nil && !r.answered.IsZero() && time.Since(r.answered) < busyFor
}

// unasked: nothing is known of the engine yet, or it has come back and may be another version.
func (r *registrar) unasked() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return !r.asked || !r.again.IsZero() && time.Now().After(r.again)
}

func (r *registrar) changed(obj any) {
	if node, ok := obj.(*v1.Node); ok && node.Name == r.cfg.Name {
		r.kick()
	}
}

func (r *registrar) kick() { r.loop.Changed(0) }

// setStopping makes the Node not ready until it is taken back; changed: it was not so before.
func (r *registrar) setStopping(stopping bool) (changed bool) {
	r.mu.Lock()
	changed = r.stopping != stopping
	r.stopping = stopping
	r.mu.Unlock()
	r.kick()
	return changed
}

func (r *registrar) isStopping() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.stopping
}

func (r *registrar) engineUp() { r.setEngine(nil) }

func (r *registrar) engineDown(err error) { r.setEngine(err) }

// engineAnswers notes that it does, which alone does not make it one that works.
func (r *registrar) engineAnswers() {
	r.mu.Lock()
	r.answered = time.Now()
	r.mu.Unlock()
}

func (r *registrar) setEngine(err error) {
	r.mu.Lock()
	if r.busy(err) {
		r.mu.Unlock()
		return
	}
	changed := (r.engine == nil) != (err == nil)
	r.engine = err
	if changed && err == nil {
		r.asked = false
	}
	r.mu.Unlock()
	if changed {
		r.kick()
	}
}

// ensure makes the Node what it should be. Nothing is written if it is already.
func (r *registrar) ensure(ctx context.Context) error {
	nodes := r.cfg.Client.CoreV1().Nodes()
	have, err := r.inf.Lister().Get(r.cfg.Name)
	if apierrors.IsNotFound(err) {
		have, err = nodes.Get(ctx, r.cfg.Name, metav1.GetOptions{}) // the cache may be behind
	}
	if apierrors.IsNotFound(err) {
		node := &v1.Node{ObjectMeta: metav1.ObjectMeta{Name: r.cfg.Name}}
		r.fill(node)
		// A patch that is made from a copy without addresses merges them by type, and two are of the same.
		node.Status.Addresses = r.cfg.NodeAddresses()
		have, err = nodes.Create(ctx, node, metav1.CreateOptions{})
	}
	if err != nil {
		return err
	}
	want := have.DeepCopy()
	r.fill(want)
	if !equality.Semantic.DeepEqual(have.ObjectMeta, want.ObjectMeta) || !equality.Semantic.DeepEqual(have.Spec, want.Spec) {
		// Patched, not updated: an older copy would take back taints, which a peer may not.
		if have, err = r.patch(ctx, have, want); err != nil {
			return err
		}
	}
	want = have.DeepCopy()
	r.status(want, time.Now())
	if equality.Semantic.DeepEqual(have.Status, want.Status) || r.refutesTooSoon(have) {
		return nil
	}
	_, _, err = nodeutil.PatchNodeStatus(r.cfg.Client.CoreV1(), types.NodeName(r.cfg.Name), have, want)
	if err != nil { // the library's error begins with the whole patch
		if _, cause, found := strings.Cut(err.Error(), fmt.Sprintf(" for node %q: ", r.cfg.Name)); found {
			return fmt.Errorf("patch status: %s", cause)
		}
	}
	return err
}

// refuteEvery paces a dispute with a leader whose gossip has lost this peer although its writes arrive. Each would answer
// the other at once, with hundreds of writes a second on every peer's disk.
const refuteEvery = time.Second

// refutesTooSoon tells whether a write over the leader's Unknown has to wait. The loop comes back when it need not.
func (r *registrar) refutesTooSoon(node *v1.Node) bool {
	if !hasCondition(&node.Status, v1.NodeReady, v1.ConditionUnknown) {
		return false
	}
	if wait := refuteEvery - time.Since(r.refuted); wait > 0 {
		r.loop.Within(wait)
		return true
	}
	r.refuted = time.Now()
	return false
}

func (r *registrar) patch(ctx context.Context, have, want *v1.Node) (*v1.Node, error) {
	from, err := json.Marshal(have)
	if err != nil {
		return nil, fmt.Errorf("encode node: %w", err)
	}
	to, err := json.Marshal(want)
	if err != nil {
		return nil, fmt.Errorf("encode node: %w", err)
	}
	difference, err := strategicpatch.CreateTwoWayMergePatch(from, to, v1.Node{})
	if err != nil {
		return nil, fmt.Errorf("compare nodes: %w", err)
	}
	return r.cfg.Client.CoreV1().Nodes().Patch(ctx, r.cfg.Name, types.StrategicMergePatchType, difference, metav1.PatchOptions{})
}

// fill sets what is ours of metadata and spec; taints and others' labels stay.
func (r *registrar) fill(node *v1.Node) {
	r.markOwn(node)
	r.markLANs(node)
	if r.cfg.Once != nil {
		metav1.SetMetaDataAnnotation(&node.ObjectMeta, fence.Annotation, "true")
	}
	if node.Labels == nil {
		node.Labels = map[string]string{}
	}
	for k, v := range r.labels() {
		node.Labels[k] = v
	}
	if node.Spec.PodCIDR != "" {
		return // it does not change
	}
	for _, p := range r.cfg.PodCIDRs {
		node.Spec.PodCIDRs = append(node.Spec.PodCIDRs, p.String())
	}
	if len(r.cfg.PodCIDRs) > 0 {
		node.Spec.PodCIDR = node.Spec.PodCIDRs[0]
	}
}

func (r *registrar) labels() map[string]string {
	out := map[string]string{}
	for k, v := range r.cfg.Labels {
		out[k] = v
	}
	out[v1.LabelHostname] = r.cfg.Name
	out[v1.LabelOSStable] = "linux"
	out[v1.LabelArchStable] = arch
	return out
}

// NodeErr is why this peer's Node could not be created or updated; nil: it could.
func (a *Agent) NodeErr() error { return a.node.loop.Err() }
