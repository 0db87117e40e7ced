package deploy

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/backoff"
)

// follower follows the logs of containers as they come and go.
type follower struct {
	*Project
	options LogOptions
	// old are the containers, by their ID, whose earlier lines are not wanted.
	old   map[string]bool
	begun bool
	// streams are by the ID of their container.
	streams map[string]*logStream
	// last has the latest of these for each container of each pod.
	last   map[[2]string]*logStream
	exited map[string]bool
	// heard has the names of the containers of which a line was passed on.
	heard   sync.Map
	readers sync.WaitGroup
}

// logStream is the log of one run of a container.
type logStream struct {
	// options say where it has got to, once ended is closed.
	options LogOptions
	ended   chan struct{}
}

func (p *Project) followLogs(ctx context.Context, o LogOptions, old map[string]bool) error {
	o.Follow = true
	f := &follower{
		Project: p, options: o, old: old,
		streams: map[string]*logStream{}, last: map[[2]string]*logStream{}, exited: map[string]bool{},
	}
	f.options.Line = func(c Container, at time.Time, text string) {
		f.heard.LoadOrStore(c.Name, true)
		o.Line(c, at, text)
	}
	defer f.readers.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	return p.until(ctx, func(s *snapshot) (bool, error) { return f.step(ctx, s), nil })
}

func (f *follower) step(ctx context.Context, s *snapshot) (done bool) {
	all := f.options.containers(s)
	if !f.begun && f.options.Begin != nil {
		f.options.Begin(all)
	}
	for _, c := range all {
		if !f.begun && f.old == nil && c.isKept() {
			o := f.options
			if err := f.readLog(ctx, c, &o); err != nil && !notKept(err) {
				f.warn(servicePath(c.Service), "%v", err)
			}
		}
		if c.ID = c.lastRun(); c.ID == "" || f.old[c.ID] && c.State == Exited && f.streams[c.ID] == nil {
			continue
		}
		if f.streams[c.ID] == nil {
			f.open(ctx, c)
		}
		// The end of one that an update replaces is no news.
		w, ended := s.running(c.Service), c.State == Exited || c.State == Restarting
		if ended && !f.exited[c.ID] && (w.stopped || c.pod.DeletionTimestamp == nil) {
			f.exited[c.ID] = true
			if f.drain(c.ID); f.options.Exit != nil {
				f.options.Exit(c)
			}
		}
	}
	f.begun = true
	if !f.options.Until.IsZero() && time.Since(f.options.Until) > tick ||
		!slices.ContainsFunc(s.selected(f.options.Services), func(w *workload) bool { return !w.isIdle() }) {
		for id := range f.streams {
			f.drain(id)
		}
		return true
	}
	return false
}

// lastRun is the ID of the run that the state is about; "" before the first. A pod's status has the next container's ID
// before that has started.
func (c Container) lastRun() string {
	if c.ID == "" {
		return ""
	}
	status := statusOf(c.pod, c.Container)
	switch end := cmp.Or(status.State.Terminated, status.LastTerminationState.Terminated); {
	case status.State.Running != nil:
	case end != nil:
		_, id, _ := strings.Cut(end.ContainerID, "://")
		return cmp.Or(id, c.ID)
	case c.State == Created:
		return ""
	}
	return c.ID
}

// drain waits for the last lines of a container that has ended. Its peer may be gone, so not for ever.
func (f *follower) drain(id string) {
	select {
	case <-f.streams[id].ended:
	case <-time.After(tellAfter):
	}
}

func (f *follower) open(ctx context.Context, c Container) {
	stream, place := &logStream{f.options, make(chan struct{})}, [2]string{c.Pod, c.Container}
	o, before := &stream.options, f.last[place]
	if f.old[c.ID] {
		o.Tail = new(int64)
	} else if _, heard := f.heard.Load(c.Name); f.begun && (heard || o.Tail != nil) {
		o.Tail = nil
		if o.Since.Before(time.Now()) {
			o.Since = time.Time{} // this run only: the earlier ones were read, or not wanted
		}
	}
	f.streams[c.ID], f.last[place] = stream, stream
	f.readers.Go(func() {
		defer close(stream.ended)
		if before != nil { // the API knows no IDs, so that one may have read lines of this run
			<-before.ended
			if before.options.Since.After(f.options.Since) {
				o.Since = before.options.Since
			}
		}
		for delay := tick / 2; ; delay = backoff.Next(delay, tick, 10*tick) {
			err := f.readLog(ctx, c, o)
			if ctx.Err() != nil || !f.stillRuns(ctx, c) {
				return
			}
			if err != nil { // else a daemon has restarted
				f.warn(servicePath(c.Service), "%v; trying again", err)
			}
			backoff.Sleep(ctx, delay)
		}
	})
}

// stillRuns is true in doubt.
func (p *Project) stillRuns(ctx context.Context, c Container) bool {
	pod, err := p.api.CoreV1().Pods(p.Namespace).Get(ctx, c.Pod, metav1.GetOptions{})
	if err != nil {
		return !apierrors.IsNotFound(err)
	}
	status := statusOf(pod, c.Container)
	return status.State.Running != nil && strings.HasSuffix(status.ContainerID, c.ID)
}
