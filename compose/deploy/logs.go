package deploy

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	v1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/backoff"
)

// LogOptions say which lines are read, and where they go.
type LogOptions struct {
	// Services are those whose containers are read; none: all. Index, unless 0, picks one replica.
	Services []string
	Index    int
	// Follow goes on, also with the containers that replace these, until all have ended.
	Follow bool
	// Tail is how many of each container's last lines are read; nil: all.
	Tail         *int64
	Since, Until time.Time

	// Begin, if not nil, is called first, with all containers. Line gets each line without its end; calls for different
	// containers are concurrent.
	Begin func([]Container)
	Line  func(c Container, at time.Time, text string)
	// Exit, if not nil, hears of a container that was followed to its end.
	Exit func(Container)
}

func (o LogOptions) containers(s *snapshot) []Container {
	return filter(s.containers(o.Services), func(c Container) bool { return !c.OneOff && (o.Index == 0 || c.Index == o.Index) })
}

// Logs reads what containers have written since they last started.
func (p *Project) Logs(ctx context.Context, o LogOptions) error {
	if o.Follow {
		return p.followLogs(ctx, o, nil)
	}
	s, err := p.snapshot(ctx)
	if err != nil {
		return err
	}
	if o.Begin != nil {
		o.Begin(o.containers(s))
	}
	var errs []error
	for _, c := range o.containers(s) {
		var err error
		if c.ID != "" {
			err = p.readLog(ctx, c, &o)
		}
		if c.State == Exited && (c.ID == "" || apierrors.IsBadRequest(err)) {
			p.note(servicePath(c.Service), "has no log any more: that goes when a pod is stopped or moved")
		} else {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// readLog passes on lines, and moves o.Since on so that another call goes on behind the last one.
func (p *Project) readLog(ctx context.Context, c Container, o *LogOptions) error {
	options := &v1.PodLogOptions{Container: c.Container, Follow: o.Follow, Timestamps: true, TailLines: o.Tail}
	since := o.Since
	if !since.IsZero() {
		options.SinceTime = new(metav1.NewTime(since)) // in whole seconds
	}
	stream, err := p.api.CoreV1().Pods(p.Namespace).GetLogs(c.Pod, options).Stream(ctx)
	if err != nil {
		return fmt.Errorf("read the log of %s: %w", c.Name, err)
	}
	defer stream.Close()
	for lines := bufio.NewReader(stream); ; {
		line, err := lines.ReadString('\n')
		stamp, text, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		if at, unreadable := time.Parse(time.RFC3339Nano, stamp); unreadable != nil && line != "" {
			o.Line(c, time.Time{}, strings.TrimSuffix(line, "\n"))
		} else if line != "" && !at.Before(since) && (o.Until.IsZero() || at.Before(o.Until)) {
			if o.Line(c, at, text); o.Follow {
				o.Since, o.Tail = at.Add(time.Nanosecond), nil
			}
		}
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return fmt.Errorf("read the log of %s: %w", c.Name, err)
		}
	}
}

// follower follows the logs of containers as they come and go.
type follower struct {
	*Project
	options LogOptions
	// old are the containers, by their ID, whose earlier lines are not wanted.
	old   map[string]bool
	begun bool
	// streams has, for each container's ID, a channel that is closed when its log has ended.
	streams map[string]chan struct{}
	exited  map[string]bool
	readers sync.WaitGroup
}

func (p *Project) followLogs(ctx context.Context, o LogOptions, old map[string]bool) error {
	o.Follow = true
	f := &follower{Project: p, options: o, old: old, streams: map[string]chan struct{}{}, exited: map[string]bool{}}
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
		if c.ID == "" || f.old[c.ID] && c.State == Exited && f.streams[c.ID] == nil {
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
		!slices.ContainsFunc(s.selected(f.options.Services), (*workload).goesOn) {
		for id := range f.streams {
			f.drain(id)
		}
		return true
	}
	return false
}

// goesOn tells whether a container of the workload runs, or will.
func (w *workload) goesOn() bool {
	if w.stopped || w.finished {
		return w.isActive()
	}
	return w.kind == kindJob || !w.observed || len(w.current) < int(w.wanted) ||
		slices.ContainsFunc(w.containers(), func(c Container) bool { return !c.final })
}

// drain waits for the last lines of a container that has ended. Its peer may be gone, so not for ever.
func (f *follower) drain(id string) {
	select {
	case <-f.streams[id]:
	case <-time.After(tellAfter):
	}
}

func (f *follower) open(ctx context.Context, c Container) {
	o, ended := f.options, make(chan struct{})
	if f.old[c.ID] {
		o.Tail = new(int64)
	} else if f.begun {
		o.Tail = nil
	}
	f.streams[c.ID] = ended
	f.readers.Go(func() {
		defer close(ended)
		for delay := tick / 2; ; delay = backoff.Next(delay, tick, 10*tick) {
			err := f.readLog(ctx, c, &o)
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
