package node

import (
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/node/spec"
	"github.com/rundigitalplatform/rookery/runtime"
)

func everything() labels.Selector { return labels.Everything() }

// watchRuntime follows the engine's events until ctx ends; while there is no
// stream it tries again, and the Node says that the engine is not there.
func (a *Agent) watchRuntime(ctx context.Context) {
	a.spawn(func() { a.resyncLoop(ctx) })
	a.spawn(func() { a.pingLoop(ctx) })
	var pause time.Duration
	cut := 0 // streams in a row that have ended at once
	for ctx.Err() == nil {
		began, opened := time.Now(), false
		err := a.cfg.Runtime.Events(ctx, func() {
			pause, opened = 0, true
			a.node.engineUp()
			a.spawn(func() { a.resync(ctx, true) })
		}, a.engineEvent)
		if ctx.Err() != nil {
			return
		}
		if cut++; !opened || time.Since(began) > pollEvery {
			cut = 0
		}
		if cut > 1 { // as with a torn line in its log of events. Each try lists the containers
			if cut == 2 {
				a.log.Warn("the container engine answers and keeps no stream of events open, so it is polled; "+
					"a reboot clears its log of events", "err", err)
			}
			backoff.Sleep(ctx, pollEvery)
			continue
		}
		pause = backoff.Next(pause, time.Second, 10*time.Second) // short: Podman may be back at any time
		a.log.Warn("events of the container engine ended", "err", err, "retry", pause)
		a.node.engineDown(err)
		backoff.Sleep(ctx, pause)
	}
}

// pollEvery is how often an engine without events is asked.
const pollEvery = 5 * time.Second

// An engine that hangs keeps its event stream open and says nothing: only a question tells.
const (
	pingEvery = 10 * time.Second
	pingTime  = 20 * time.Second // a busy board takes seconds to answer anything
)

// pingLoop notices an engine that hangs, and that it goes on.
func (a *Agent) pingLoop(ctx context.Context) {
	ticker := time.NewTicker(pingEvery)
	defer ticker.Stop()
	for hangs := false; ; {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		err := a.ping(ctx)
		switch {
		case ctx.Err() != nil:
			return
		case err != nil && !errors.Is(err, runtime.ErrUnavailable): // one that is not there is seen by its events
			if !hangs {
				a.log.Warn("the container engine does not answer in time", "err", err)
			}
			hangs = true
			a.node.engineDown(err)
		case err == nil && (hangs || errors.Is(a.Engine(), context.DeadlineExceeded)): // or another question was not answered in time
			hangs = false
			a.log.Info("the container engine goes on")
			a.node.engineUp()
			a.resync(ctx, true)
		case err == nil:
			a.node.engineAnswers()
		}
	}
}

func (a *Agent) ping(ctx context.Context) error { return ping(ctx, a.cfg.Runtime) }

func ping(ctx context.Context, engine runtime.Runtime) error {
	call, cancel := context.WithTimeout(ctx, pingTime)
	defer cancel()
	return engine.Ping(call)
}

func (a *Agent) engineEvent(e runtime.Event) {
	id, ok := spec.ParseSandboxName(e.Sandbox)
	if !ok {
		return
	}
	if w := a.worker(id.UID); w != nil {
		w.send(func(s *podState) { s.engineEvent(e) })
	}
}

func (a *Agent) resyncLoop(ctx context.Context) {
	ticker := time.NewTicker(a.cfg.Resync)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			a.resync(ctx, false)
		}
	}
}

// listTime bounds the list of all sandboxes, which takes well under a second on most machines
// and a few on a board under load. One that hangs holds it up; then each pod is asked for alone.
const listTime = 20 * time.Second

// resync compares all that runs with what the workers believe, adopts and cleans up. renewed:
// news of the engine may have been missed. One runs at a time.
func (a *Agent) resync(ctx context.Context, renewed bool) {
	a.list.turn.Lock()
	defer a.list.turn.Unlock()
	if err := a.mend(ctx); err != nil { // no pod starts before that
		a.unanswered(ctx, "mend the engine's storage", err)
		return
	}
	defer a.list.trial.Do(func() { a.spawn(func() { a.node.gate.Run(ctx) }) })
	if renewed {
		a.forgetLate()
	}
	list, err := a.listAll(ctx)
	if errors.Is(err, context.DeadlineExceeded) {
		down := a.ping(ctx)
		if down == nil {
			a.node.engineUp()
			a.resyncApart(err, renewed)
			return
		}
		err = down // whatever hung before, this has another cure
	}
	if err != nil {
		a.unanswered(ctx, "list sandboxes", err)
		return
	}
	a.node.engineUp()
	newest, old := newestOf(list)
	for _, w := range a.allWorkers() {
		w.call(func(s *podState) { s.listed(newest[w.uid]) }) // snapshots have the sandboxes before the list counts as known
	}
	a.mu.Lock()
	a.list.known, a.list.apart = true, false
	a.mu.Unlock()
	for _, w := range a.allWorkers() {
		w.send(func(s *podState) {
			if !s.view.known { // the pod has arrived between the two loops
				s.listed(newest[w.uid])
			}
			s.requestStepIfNew()
		})
	}
	for uid, s := range newest {
		if !a.inUse(uid) {
			old = append(old, s)
		}
	}
	for _, s := range old {
		a.removeOrphan(ctx, s)
	}
	a.cleanDirs(newest)
	a.spawn(func() { a.sweepLayers(ctx) })
	a.list.reconcile.Do(func() { a.spawn(func() { a.reconcileNetwork(ctx, newest) }) })
}

// unanswered tells that the engine did not answer, unless that is because ctx ended.
func (a *Agent) unanswered(ctx context.Context, question string, err error) {
	if ctx.Err() == nil {
		a.log.Warn("the container engine did not answer", "question", question, "err", err)
		a.node.engineDown(err)
	}
}

// listAll is not asked while a pod is known that holds it up, and ever more seldom while lists are late: a
// call that Podman was left with keeps a thread of it until then. It may only have been busy, as after a boot or with
// many deletions, and volumes may have to stay on this peer until it has had a list.
func (a *Agent) listAll(ctx context.Context) ([]runtime.Sandbox, error) {
	for _, err := range a.hangingPods() {
		return nil, err
	}
	a.mu.Lock()
	late, again := a.list.late, a.list.again
	a.mu.Unlock()
	if late != nil && time.Now().Before(again) {
		return nil, late
	}
	call, cancel := context.WithTimeout(ctx, listTime)
	defer cancel()
	list, err := a.cfg.Runtime.List(call, nil)
	if !errors.Is(err, context.DeadlineExceeded) {
		a.forgetLate()
		return list, err
	}
	a.mu.Lock()
	a.list.pause = backoff.Next(a.list.pause, retryEngine, askAgain)
	a.list.late, a.list.again = err, time.Now().Add(a.list.pause)
	a.mu.Unlock()
	return nil, err
}

// forgetLate has the next list made at once, for what held up the last one has changed or is
// known by now.
func (a *Agent) forgetLate() {
	a.mu.Lock()
	a.list.late, a.list.pause = nil, 0
	a.mu.Unlock()
}

// resyncApart has each pod ask for its own sandbox, because they cannot be listed together.
// Those that are known follow the events; they are looked at when some may have been missed,
// and every few minutes. Sandboxes without a pod are found when they can be listed.
func (a *Agent) resyncApart(why error, renewed bool) {
	uids, err := a.mounts.Pods()
	if err != nil {
		a.log.Warn("list pod directories", "err", err)
	}
	accounted := err == nil && !slices.ContainsFunc(uids, func(uid types.UID) bool { return !a.inUse(uid) })
	a.mu.Lock()
	a.list.accounted = accounted
	news := !a.list.apart
	all := news || renewed || time.Now().After(a.list.lookAgain)
	a.list.apart = true
	if all {
		a.list.lookAgain = time.Now().Add(askAgain)
	}
	a.mu.Unlock()
	if news {
		a.log.Warn("a sandbox hangs, so that they cannot be listed; each pod is looked at alone", "err", why)
	}
	for _, w := range a.allWorkers() {
		w.send(func(s *podState) { s.lookAlone(all) })
	}
}

// Hanging are the pods, by namespace and name, for which the engine did not answer in time
// when it was last asked, with what it was asked. If there is none, it may be the list of them all.
func (a *Agent) Hanging() map[string]error {
	pods := a.hangingPods()
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(pods) == 0 && a.list.apart && a.list.late != nil {
		return map[string]error{"the list of all pods": a.list.late}
	}
	return pods
}

func (a *Agent) hangingPods() map[string]error {
	var out map[string]error
	for w, snap := range a.snapshots() {
		if snap.late != nil {
			if out == nil {
				out = map[string]error{}
			}
			out[w.name] = snap.late
		}
	}
	return out
}

// newestOf is the last sandbox of each pod, and those that it replaces.
func newestOf(list []runtime.Sandbox) (newest map[types.UID]*runtime.Sandbox, old []*runtime.Sandbox) {
	newest = map[types.UID]*runtime.Sandbox{}
	for i := range list {
		s := &list[i]
		id, ok := spec.ParseSandboxName(s.Name)
		if !ok {
			continue
		}
		if have := newest[id.UID]; have == nil {
			newest[id.UID] = s
		} else if other, _ := spec.ParseSandboxName(have.Name); other.Attempt < id.Attempt {
			newest[id.UID], old = s, append(old, have)
		} else {
			old = append(old, s)
		}
	}
	return newest, old
}

// removeOrphan removes a sandbox whose pod was deleted while the daemon did not
// run, or that was replaced. The list of pods has been synced when this is called.
func (a *Agent) removeOrphan(ctx context.Context, s *runtime.Sandbox) {
	id, _ := spec.ParseSandboxName(s.Name)
	a.mu.Lock()
	known := a.list.orphans[s.ID]
	a.list.orphans[s.ID] = true
	a.mu.Unlock()
	if known {
		return
	}
	a.spawn(func() {
		defer func() {
			a.mu.Lock()
			delete(a.list.orphans, s.ID)
			a.mu.Unlock()
		}()
		a.log.Info("remove sandbox without pod", "sandbox", s.Name)
		for _, c := range s.Containers {
			if c.State == runtime.Running {
				call, cancel := context.WithTimeout(ctx, callTimeout)
				if err := a.cfg.Runtime.StopContainer(call, c.ID, orphanGrace); err != nil {
					a.log.Warn("stop container", "container", c.Name, "err", err)
				}
				cancel()
			}
		}
		call, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		if err := a.layers.HoldOrphan(call, id, s.Containers); err != nil {
			a.log.Warn("keep writable layer", "sandbox", s.Name, "err", err)
		}
		if err := a.cfg.Runtime.RemoveSandbox(call, s.ID); err != nil {
			a.log.Warn("remove sandbox", "sandbox", s.Name, "err", err)
			return // the next resync tries again
		}
		if a.inUse(id.UID) {
			return // only an older sandbox of a living pod
		}
		if err := a.cfg.Network.Detach(call, string(id.UID)); err != nil {
			a.log.Warn("detach", "pod", id.UID, "err", err)
		}
		if err := a.cleanUp(id.UID); err != nil {
			a.log.Warn("clean up volumes", "pod", id.UID, "err", err)
		}
	})
}

// orphanGrace is what containers without a pod get between signal and kill: their
// own grace went with the pod. As in kubelet.
const orphanGrace = 2 * time.Second

// cleanDirs removes files of pods that are gone in every other respect.
func (a *Agent) cleanDirs(running map[types.UID]*runtime.Sandbox) {
	uids, err := a.mounts.Pods()
	if err != nil {
		a.log.Warn("list pod directories", "err", err)
		return
	}
	for _, uid := range uids {
		if running[uid] != nil || a.inUse(uid) {
			continue
		}
		if err := a.cleanUp(uid); err != nil {
			a.log.Warn("clean up volumes", "pod", uid, "err", err)
		}
	}
}

// reconcileNetwork frees what pods have left that ended while no daemon ran. Sandboxes without a pod are removed with
// what they have.
func (a *Agent) reconcileNetwork(ctx context.Context, running map[types.UID]*runtime.Sandbox) {
	keep := func(uid string) bool { return running[types.UID(uid)] != nil || a.inUse(types.UID(uid)) }
	if err := a.cfg.Network.Reconcile(ctx, keep); err != nil && ctx.Err() == nil {
		a.log.Warn("free what former pods have of the network", "err", err)
	}
}

// cleanUp frees the devices and removes the files of a pod that is gone. Idempotent.
func (a *Agent) cleanUp(uid types.UID) error {
	a.plugins.release(uid)
	return errors.Join(a.cfg.Logs.Remove(uid), a.mounts.Cleanup(uid))
}

// hostFile reads a file of the host that may not be there.
func hostFile(paths ...string) []byte {
	for _, p := range paths {
		if data, err := os.ReadFile(p); err == nil {
			return data
		}
	}
	return nil
}
