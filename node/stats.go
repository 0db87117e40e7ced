package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	goruntime "runtime"
	"slices"

	"github.com/rundigitalplatform/rookery/api/dockerwire"
	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/node/spec"
	"github.com/rundigitalplatform/rookery/node/usage"
	"github.com/rundigitalplatform/rookery/runtime"
)

// streamStats serves the samples of [dockerwire.StatsPath]. The answer is empty if the container does not run.
func (a *Agent) streamStats(w http.ResponseWriter, r *http.Request) {
	pod := streams{a}.find(r.PathValue("namespace"), r.PathValue("pod"))
	w.Header().Set("Content-Type", "application/json")
	for run := ""; pod != nil; {
		sample, id, err := pod.snapshot().meter().sample(r.Context(), r.PathValue("container"))
		if err != nil && run == "" {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
		if err != nil || id == "" || run != "" && id != run { // the client asks again, and then gets the error
			return
		}
		run = id
		err = errors.Join(json.NewEncoder(w).Encode(sample), http.NewResponseController(w).Flush())
		if err != nil || !backoff.Sleep(r.Context(), dockerwire.SampleInterval) {
			return
		}
	}
}

// sample returns the counters of one container, and the ID of its run. That is "" if the container does not run.
func (m meter) sample(ctx context.Context, name string) (s dockerwire.Sample, run string, _ error) {
	pod, err := m.counters(ctx)
	i := slices.IndexFunc(pod.Containers, func(c usage.Container) bool { return c.Name == name })
	if errors.Is(err, runtime.ErrNotFound) || err == nil && i < 0 {
		return s, "", nil
	}
	busy, idle, unread := usage.CPUTime("/proc")
	if err := errors.Join(err, unread); err != nil {
		return s, "", fmt.Errorf("read the counters of container %s: %w", name, err)
	}
	s = sampleOf(pod.Containers[i].Counter, pod.Network)
	s.CPU.System, s.CPU.Cores, s.Memory.Limit = busy+idle, goruntime.NumCPU(), m.a.node.memory()
	if limit := spec.Find(m.pod, name).Resources.Limits.Memory().Value(); limit > 0 {
		s.Memory.Limit = min(s.Memory.Limit, limit)
	}
	return s, pod.Containers[i].ID, nil
}

func sampleOf(c usage.Counter, interfaces []usage.Interface) (s dockerwire.Sample) {
	s.Read, s.Pids.Current = c.At.UTC(), c.Processes
	s.CPU.Usage.Total, s.CPU.Throttling.Periods, s.CPU.Throttling.Throttled = c.CPU, c.Periods, c.Throttled
	s.Memory.Usage = max(c.MemoryTotal, c.Memory)
	s.Memory.Stats = map[string]int64{"inactive_file": s.Memory.Usage - c.Memory, "anon": c.Anonymous, "file": c.Cached}
	for _, t := range c.Transfers {
		s.Blkio.Bytes = append(s.Blkio.Bytes,
			dockerwire.BlkioEntry{Major: t.Major, Minor: t.Minor, Op: "read", Value: t.Read},
			dockerwire.BlkioEntry{Major: t.Major, Minor: t.Minor, Op: "write", Value: t.Written})
	}
	for _, i := range interfaces {
		if s.Networks == nil {
			s.Networks = map[string]dockerwire.NetworkStats{}
		}
		s.Networks[i.Name] = i.NetworkStats
	}
	return s
}
