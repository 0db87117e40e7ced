package report

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/admin/adminapi"
	"github.com/rundigitalplatform/rookery/node/tail"
)

// How much of pods' logs is in a report.
const (
	logLines    = 500       // of a container
	logBytes    = 128 << 10 // of a container
	allLogBytes = 32 << 20
	logWait     = 15 * time.Second
)

// podLog is the log of one attempt of a container.
type podLog struct {
	pod       *v1.Pod
	container string
	previous  bool
}

func (l podLog) file() string {
	name := fmt.Sprintf("logs/%s/%s/%s", l.pod.Namespace, l.pod.Name, l.container)
	if l.previous {
		return name + ".previous.log"
	}
	return name + ".log"
}

// logsOf are the logs that there are, those of containers in trouble first.
func logsOf(pods []v1.Pod) []podLog {
	var troubled, well []podLog
	for i := range pods {
		pod := &pods[i]
		for _, c := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
			into, ended := &troubled, c.State.Terminated
			if c.RestartCount == 0 && (c.Ready || ended != nil && ended.ExitCode == 0) {
				into = &well
			}
			last := cmp.Or(ended, c.LastTerminationState.Terminated)
			if c.State.Running == nil && (last == nil || last.Reason == "StartError") {
				continue // it has printed nothing
			}
			*into = append(*into, podLog{pod, c.Name, false})
			if c.RestartCount > 0 && c.State.Waiting == nil { // in a backoff, the previous log is the same one
				*into = append(*into, podLog{pod, c.Name, true})
			}
		}
	}
	return append(troubled, well...)
}

// podLogs adds the recent logs of all pods. A peer that is away, or was too slow once, is not asked.
func (r *Report) podLogs(ctx context.Context, pods []v1.Pod) {
	if r.blind {
		return
	}
	var mu sync.Mutex
	room, skipped, silent := allLogBytes, map[string]int{}, map[string]bool{}
	for _, p := range r.status.Peers {
		silent[p.Name] = p.State == adminapi.Dead || p.State == adminapi.Left
	}
	each(logsOf(pods), func(l podLog) {
		peer, why := l.pod.Spec.NodeName, ""
		mu.Lock()
		if silent[peer] {
			why = peer + " does not answer"
		} else if room <= 0 {
			why = fmt.Sprintf("a report has room for %d MiB of them", allLogBytes>>20)
		}
		skipped[why]++
		mu.Unlock()
		if why != "" {
			return
		}
		size, err := r.podLog(ctx, l)
		mu.Lock()
		defer mu.Unlock()
		room, silent[peer] = room-size, silent[peer] || errors.Is(err, context.DeadlineExceeded)
	})
	for why, n := range skipped {
		if why != "" {
			r.lacks(fmt.Sprintf("logs of containers (%d)", n), errors.New(why))
		}
	}
}

func (r *Report) podLog(ctx context.Context, l podLog) (size int, err error) {
	ctx, cancel := context.WithTimeout(ctx, logWait)
	defer cancel()
	options := &v1.PodLogOptions{Container: l.container, Previous: l.previous, Timestamps: true, TailLines: new(int64(logLines))}
	stream, err := r.api.CoreV1().Pods(l.pod.Namespace).GetLogs(l.pod.Name, options).Stream(ctx)
	end := &tail.Buffer{Max: logBytes}
	if err == nil {
		defer stream.Close()
		_, err = io.Copy(end, stream)
	}
	if err != nil {
		r.lacks(l.file(), err)
		return 0, err
	}
	text := end.String()
	r.putText(l.file(), text)
	return len(text), nil
}
