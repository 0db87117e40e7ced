package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/internal/host/mountpoint"
	"github.com/rundigitalplatform/rookery/node/mounts"
	"github.com/rundigitalplatform/rookery/node/plan"
	"github.com/rundigitalplatform/rookery/node/spec"
	"github.com/rundigitalplatform/rookery/runtime"
)

// act begins an action. Called with mu.
func (w *worker) act(action plan.Action) {
	t := task{Task: plan.Task{Kind: action.Kind, Grace: action.Grace}, id: action.ID}
	if m := w.memory[action.Container]; m != nil {
		t.Order = m.Order.ID
	}
	switch action.Kind {
	case plan.CancelStart, plan.CancelStop:
		w.busy[action.Container].cancel()
	case plan.Start:
		w.launch(action.Container, t, func(ctx context.Context) bool { return w.start(ctx, action) })
	case plan.Warn:
		w.noteStop(action) // its hook may end it
		w.launch(action.Container, t, func(ctx context.Context) bool {
			w.preStop(ctx, action, time.Now().Add(action.Grace))
			return true
		})
	case plan.Stop:
		w.noteStop(action)
		w.launch(action.Container, t, func(ctx context.Context) bool {
			w.stop(ctx, action)
			return false // the engine knows how it ended
		})
	case plan.Freeze:
		w.launch(action.Container, t, func(ctx context.Context) bool {
			w.freeze(ctx, action.Container, action.ID, action.Order == podoptions.VerbPause)
			return false
		})
	case plan.Resize:
		w.launch(action.Container, t, func(ctx context.Context) bool { w.resize(ctx, action); return true })
	case plan.SetupVolumes:
		w.launchWhole(t, "FailedMount", "MountVolume.SetUp failed for %v", w.setupVolumes)
	case plan.RunSandbox:
		w.launchWhole(t, "FailedCreatePodSandBox", "Failed to create pod sandbox: %v", w.runSandbox)
	case plan.RemoveSandbox:
		w.launchWhole(t, "FailedKillPod", "error killing pod: %v", func(ctx context.Context) error { return w.removeSandbox(ctx, action) })
	case plan.Attach:
		w.launchWhole(t, "FailedCreatePodSandBox", "Failed to set up the pod's network: %v", w.attach)
	case plan.Unplug:
		w.launchWhole(t, "FailedUnplug", "Failed to cut off the pods that have joined its network: %v", w.unplug)
	case plan.Teardown:
		w.launchWhole(t, "FailedKillPod", "error killing pod: %v", func(ctx context.Context) error { return w.teardown(ctx, action.Remove) })
	}
}

// Failures of the pod as a whole are tried again after 1 s, doubling to 2 min.
const (
	firstRetry = time.Second
	lastRetry  = 2 * time.Minute
)

// launchWhole runs a task for the pod as a whole; a failure is told and delays the next.
func (w *worker) launchWhole(t task, reason, format string, f func(ctx context.Context) error) {
	w.launch("", t, func(ctx context.Context) bool {
		began := time.Now()
		err := f(ctx)
		w.mu.Lock()
		w.noteSetup(t.Kind, began, err, fmt.Sprintf(format, err))
		if err == nil {
			w.setup.failures, w.setup.retryAt = 0, time.Time{}
			w.mu.Unlock()
			return true
		}
		delay := backoff.Delay(w.setup.failures, firstRetry, lastRetry)
		ofLAN := errors.As(err, new(*podoptions.LANFault))
		if errors.As(err, new(mountpoint.Unmounted)) || ofLAN {
			delay = min(delay, retryConfig) // nothing tells of a new mount, or of an address that is free
		}
		w.setup.failures++
		w.setup.retryAt = time.Now().Add(delay)
		w.mu.Unlock()
		if ctx.Err() == nil { // otherwise the daemon ends; nothing failed
			w.event(v1.EventTypeWarning, reason, format, err)
			w.a.log.Warn("act for pod", "pod", w.name(), "action", t.Kind, "err", err, "retry", delay)
			if t.Kind == plan.RunSandbox && !errors.Is(err, runtime.ErrBadSysctl) || t.Kind == plan.Attach && !ofLAN {
				w.doubtMachine()
			}
		}
		return false
	})
}

func (w *worker) info() spec.PodInfo {
	w.mu.Lock()
	ips := w.setup.podIPs
	w.mu.Unlock()
	return spec.PodInfo{
		PodIPs: ips, HostIPs: w.a.cfg.hostIPs(),
		Allocatable: w.a.node.allocatable(), Services: w.a.serviceList(),
	}
}

func (w *worker) setupVolumes(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	pod, err := w.a.plugins.mounting(w.spec())
	if err != nil {
		return fmt.Errorf("the kubelet's directory: %w", err)
	}
	w.a.follow(pod) // first, so that no change is missed
	objects := w.a.objects.forPod(ctx, pod.UID)
	if err := w.takeExclusive(pod, objects); err != nil {
		return err
	}
	next, err := time.Time{}, errIsolated
	if !w.a.cfg.Isolated || !pod.Spec.HostNetwork {
		next, err = w.a.mounts.Setup(ctx, pod, w.info(), objects)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if err == nil {
		w.files.ready = true
	}
	if w.setup.withheld = nil; heldBack(err) {
		w.setup.withheld = err
	}
	if w.files.renew != nil {
		w.files.renew.Stop()
		w.files.renew = nil
	}
	if !next.IsZero() && !w.steps.closed {
		w.files.renew = time.AfterFunc(time.Until(next), w.refresh)
	}
	return err
}

func (w *worker) runSandbox(ctx context.Context) error {
	ctx, cancel := w.startContext(ctx)
	defer cancel()
	w.mu.Lock()
	w.setup.attempt++
	pod := w.pod
	s, err := spec.Sandbox(pod, w.setup.attempt, w.a.cfg.ClusterDomain)
	w.mu.Unlock()
	if err == nil {
		err = w.checkOptions(pod)
	}
	if err == nil && podoptions.IsGuest(pod) {
		if err = w.makeGuest(&s, pod); errors.Is(err, errOrphaned) {
			return nil // the next step waits
		}
	}
	if err == nil && spec.OwnUsers(pod) {
		s.IDs, err = w.a.mounts.IDs(pod.UID)
	}
	if err != nil {
		return err
	}
	handler, err := w.a.handler(pod)
	if err != nil {
		return err
	}
	s.Handler, s.SELinux = handler, spec.SandboxLabel(pod, w.a.cfg.Host)
	sandbox, err := w.a.cfg.Runtime.RunSandbox(ctx, s)
	w.mu.Lock()
	if w.setup.refusal = nil; errors.Is(err, runtime.ErrBadSysctl) {
		w.setup.refusal = cmp.Or(errors.Unwrap(err), err) // without the sandbox's name, which changes with each try
	}
	w.mu.Unlock()
	if errors.Is(err, runtime.ErrNoHandler) {
		return fmt.Errorf("failed to get sandbox runtime: no runtime for %q is configured: %w", handler, err)
	}
	if errors.Is(err, runtime.ErrExists) {
		// Made before by a call whose answer was lost; it is ours by its name.
		list, listErr := w.a.cfg.Runtime.List(ctx, map[string]string{spec.LabelPodUID: string(pod.UID)})
		if listErr != nil {
			return errors.Join(err, listErr)
		}
		for _, have := range list {
			if have.Name == s.Name {
				sandbox, err = have, nil
			}
		}
	}
	if err != nil {
		return err
	}
	w.mu.Lock()
	w.view.sandbox, w.setup.attached, w.ending.torn, w.setup.bounds = &sandbox, false, 0, &s.Resources
	w.mu.Unlock()
	if pod.Spec.HostNetwork || sandbox.Running && !onLAN(pod) { // an address on a LAN waits until the fence knows the sandbox
		return w.attach(ctx) // at once: another step would only cost time
	}
	return nil
}

// attach gives the sandbox its addresses and the pod its /etc.
func (w *worker) attach(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	w.mu.Lock()
	pod, sandbox := w.pod, w.view.sandbox
	w.mu.Unlock()
	if sandbox == nil {
		return nil // gone meanwhile; the next step makes another
	}
	if podoptions.IsGuest(pod) {
		return w.attachGuest(pod, sandbox)
	}
	ips := w.a.cfg.hostIPs()
	var resolver netip.Addr
	err := sandbox.WithNetwork(func(pid int) (err error) {
		if !pod.Spec.HostNetwork {
			addrs, err := w.a.cfg.attach(ctx, pod, pid)
			if err != nil {
				return err
			}
			ips = nil
			for _, a := range addrs {
				ips = append(ips, a.String())
			}
		}
		resolver, err = w.a.cfg.resolver(pod, pid)
		return err
	})
	if err != nil {
		return err
	}
	err = w.a.mounts.WriteEtc(pod, mounts.Etc{
		Resolver: resolver, Gateways: w.a.cfg.gateways(), Sandbox: fmt.Sprint(sandbox.ID, "/", sandbox.PID),
		PodIPs: ips, ClusterDNS: w.a.cfg.ClusterDNS, ClusterDomain: w.a.cfg.ClusterDomain,
		HostHosts: hostFile("/etc/hosts"), HostResolv: machineResolvConf(),
	})
	if err != nil {
		return err
	}
	w.mu.Lock()
	w.setup.podIPs, w.setup.attached, w.setup.unplugged, w.setup.lanDown = ips, true, false, false
	w.mu.Unlock()
	return nil
}

// removeSandbox removes one that is dead, so that the next can be made; one in which the action's
// container has ended so that all start over; or one that orders have left empty.
func (w *worker) removeSandbox(ctx context.Context, action plan.Action) error {
	trigger, ordered := action.Container, action.Order != ""
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	w.mu.Lock()
	old := w.view.sandbox
	w.mu.Unlock()
	if old == nil {
		return nil
	}
	if trigger == "" && !ordered {
		w.event(v1.EventTypeNormal, "SandboxChanged", "Pod sandbox changed, it will be killed and re-created.")
	}
	w.tellLayer(w.a.layers.Hold(ctx, w.spec(), old.Containers, false))
	if err := w.a.cfg.leaveLANs(w.spec()); err != nil {
		return err
	}
	if err := w.a.cfg.Runtime.RemoveSandbox(ctx, old.ID); err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if ordered {
		plan.SandboxRenewed(w.pod, w.memory, old, time.Now(), w.terminated)
		w.files.ready = false // its volumes may be replaced or moved while it is stopped
	} else {
		plan.SandboxReplaced(w.pod, w.memory, old, time.Now(), w.terminated)
	}
	if trigger != "" {
		plan.Reset(w.pod, w.memory, trigger)
	} else if !w.setup.attached { // it has ended before this daemon began, as with the machine: that was no crash
		for _, m := range w.memory {
			m.Backoff = 0
		}
	}
	w.view.sandbox, w.setup.attached = nil, false
	return nil
}

// teardown ends what is left when no container runs any more. A pod that ended by
// itself keeps its containers for logs; of a deleted one nothing remains.
func (w *worker) teardown(ctx context.Context, remove bool) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	w.mu.Lock()
	sandbox, pod, gone := w.view.sandbox, w.pod, w.gone
	keepsLayers := w.ending.reason != evicted // the eviction has to free them
	w.a.unfollow(pod.UID)
	for name, m := range w.memory {
		if c := plan.Newest(sandbox, name); c != nil && m.Ended == nil && !m.Fresh && c.State == runtime.Exited {
			m.Ended = w.terminated(name, c)
		}
	}
	w.mu.Unlock()
	if sandbox != nil {
		end := w.a.cfg.Runtime.StopSandbox
		if remove && keepsLayers {
			w.tellLayer(w.a.layers.Hold(ctx, pod, sandbox.Containers, !gone)) // its eviction may have been missed
		}
		if remove {
			end = w.a.cfg.Runtime.RemoveSandbox
		}
		if err := end(ctx, sandbox.ID); err != nil && !errors.Is(err, runtime.ErrNotFound) {
			return err
		}
	}
	if podoptions.HasOwnAddress(pod) {
		if err := w.a.cfg.Network.Detach(ctx, string(pod.UID)); err != nil {
			return err
		}
	}
	level := 1
	if remove {
		level = 2
		if err := w.a.cleanUp(pod.UID); err != nil {
			return err
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ending.torn, w.setup.attached = level, false
	if remove {
		w.view.sandbox = nil
	} else {
		w.markDirty()
	}
	return nil
}
