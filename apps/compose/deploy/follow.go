package deploy

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/container"
	"github.com/rundigitalplatform/rookery/api/podoptions"
	"github.com/rundigitalplatform/rookery/internal/backoff"
)

// follower follows the logs of containers as they come and go.
type follower struct {
	*Project
	options LogOptions
	// old are the runs whose earlier lines are not wanted.
	old   map[string]bool
	begun bool
	// streams are those of each run, and last the latest ones of each container of each pod.
	streams map[string][]*logStream
	last    map[place][]*logStream
	// told has the runs whose end was told, and the output of their hooks.
	told map[string]bool
	// heard has the names of the containers of which a line was passed on.
	heard   sync.Map
	readers sync.WaitGroup
}

// logStream is one stream of the log of one run, or both.
type logStream struct {
	of string
	// options say where it has got to, once ended is closed.
	options LogOptions
	ended   chan struct{}
}

func (p *Project) followLogs(ctx context.Context, o LogOptions, old map[string]bool) error {
	o.Follow = true
	f := &follower{
		Project: p, options: o, old: old, streams: map[string][]*logStream{}, last: map[place][]*logStream{}, told: map[string]bool{},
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
		if !f.begun && f.old == nil && isKept(c) {
			o := f.options
			if err := f.readLog(ctx, c, &o, v1.LogStreamAll); err != nil && !notKept(err) {
				f.warn(servicePath(c.Service), "%v", err)
			}
		}
		if c.Run == "" || f.old[c.Run] && c.State == container.Exited && f.streams[c.Run] == nil {
			continue
		}
		if f.streams[c.Run] == nil {
			f.open(ctx, c)
		}
		f.tellHooks(c)
		// The end of one that an update replaces is no news, nor one from before `logs` began.
		if ended := c.State == container.Exited || c.State == container.Restarting; ended && !f.told[c.Run] && c.Pod.DeletionTimestamp == nil {
			f.told[c.Run] = true
			if f.drain(c.Run); f.options.Exit != nil && (f.begun || f.old != nil) {
				f.options.Exit(c)
			}
		}
	}
	f.begun = true
	if !f.options.Until.IsZero() && time.Since(f.options.Until) > tick || f.haveEnded(s) {
		for _, c := range filter(all, func(c container.Container) bool { return !c.Active() || !f.options.Until.IsZero() }) {
			f.drain(c.Run)
		}
		return true
	}
	return false
}

// haveEnded tells whether the awaited containers stay ended, and no others come in their place.
func (f *follower) haveEnded(s *snapshot) bool {
	awaited := f.options.Awaited
	if len(awaited) == 0 {
		awaited = f.options.Services
	}
	return !slices.ContainsFunc(s.units(awaited, false), func(u unit) bool { return !s.hasEnded(u) })
}

// hasEnded tells whether all containers of a unit stay ended.
func (s *snapshot) hasEnded(u unit) bool {
	w := s.workload(u.key)
	if w == nil || w.isIdle() {
		return true
	}
	return w.Kind != kindJob && w.View.Observed && len(w.Current) >= int(w.View.Wanted) &&
		!slices.ContainsFunc(s.containersOf(u), func(c container.Container) bool { return !c.Final })
}

// tellHooks passes on what the hooks of a run have written, unless they did so before this began.
func (f *follower) tellHooks(c container.Container) {
	report := podoptions.ReportOf(c.Pod, c.Spec.Name)
	if report.Order != "" && c.Order != podoptions.VerbStop { // then PreStop was of the run before
		report.PreStop = podoptions.HookResult{}
	}
	for kind, result := range map[string]podoptions.HookResult{"post_start": report.PostStart, "pre_stop": report.PreStop} {
		if f.options.ErrLine == nil || result.Output == "" || f.told[c.Run+kind] {
			continue
		}
		f.told[c.Run+kind] = true
		for line := range strings.Lines(result.Output) {
			if f.begun || !f.old[c.Run] {
				f.options.Line(c, time.Time{}, " -> "+strings.TrimSuffix(line, "\n"))
			}
		}
	}
}

// drain waits for the last lines of a run that has ended. Its peer may be gone, so not for ever.
func (f *follower) drain(run string) {
	late := time.After(tellAfter)
	for _, stream := range f.streams[run] {
		select {
		case <-stream.ended:
		case <-late:
			return
		}
	}
}

func (f *follower) open(ctx context.Context, c container.Container) {
	o, here := f.options, place{c.Pod.UID, c.Spec.Name}
	if _, heard := f.heard.Load(c.Name); !f.old[c.Run] && f.begun && (heard || o.Tail != nil) {
		o.Tail = nil
		if o.Since.Before(time.Now()) {
			o.Since = time.Time{} // this run only: the earlier ones were read, or not wanted
		}
	}
	streams := []*logStream{f.newStream(v1.LogStreamAll, o, o.Line)}
	if o.ErrLine != nil {
		streams = []*logStream{f.newStream(v1.LogStreamStdout, o, o.Line), f.newStream(v1.LogStreamStderr, o, o.ErrLine)}
	}
	before := f.last[here]
	f.streams[c.Run], f.last[here] = streams, streams
	for i, stream := range streams {
		f.readers.Go(func() {
			defer close(stream.ended)
			if before != nil { // the API knows no IDs, so that one may have read lines of this run
				<-before[i].ended
				if since := before[i].options.Since; since.After(f.options.Since) {
					stream.options.Since = since
				}
			}
			f.read(ctx, c, stream)
		})
	}
}

func (f *follower) newStream(of string, o LogOptions, line func(container.Container, time.Time, string)) *logStream {
	o.Line = func(c container.Container, at time.Time, text string) {
		f.heard.Store(c.Name, true)
		line(c, at, text)
	}
	return &logStream{of, o, make(chan struct{})}
}

// read follows a stream to the end of its run, also over a restart of the daemon.
func (f *follower) read(ctx context.Context, c container.Container, stream *logStream) {
	skip := f.old[c.Run]
	for delay := tick / 2; ; delay = backoff.Next(delay, tick, 10*tick) {
		var err error
		if skip { // to behind the last line, by the peer's clock. The API has no tail of a single stream
			last := LogOptions{Tail: new(int64(1)), Line: func(_ container.Container, at time.Time, _ string) {
				stream.options.Since = at.Add(time.Nanosecond)
			}}
			err = f.readLog(ctx, c, &last, v1.LogStreamAll)
		}
		if skip = skip && err != nil; !skip {
			err = f.readLog(ctx, c, &stream.options, stream.of)
		}
		if ctx.Err() != nil || !f.stillRuns(ctx, c) {
			return
		}
		if err != nil && !errors.Is(err, errLogBroke) {
			f.warn(servicePath(c.Service), "%v; trying again", err)
		}
		backoff.Sleep(ctx, delay/8)
	}
}

// stillRuns is true in doubt.
func (p *Project) stillRuns(ctx context.Context, c container.Container) bool {
	pod, err := p.api.CoreV1().Pods(p.Namespace).Get(ctx, c.PodName(), metav1.GetOptions{})
	if err != nil {
		return !apierrors.IsNotFound(err)
	}
	status := container.StatusOf(pod, c.Spec.Name)
	return status.State.Running != nil && strings.HasSuffix(status.ContainerID, c.Run)
}
