package dockerapi

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http"
	"runtime"
	"sync"
	"time"

	docker "github.com/moby/moby/api/types/container"
	v1 "k8s.io/api/core/v1"

	"github.com/rundigitalplatform/rookery/internal/backoff"
)

// usageEvery is how often a stream of stats asks the cluster. In between it repeats the rates.
const usageEvery = 10 * time.Second

// stats has CPU and memory. The cluster knows the rate of CPU time, and clients want counters, so those are summed up
// here.
func (s *server) stats(w http.ResponseWriter, r *http.Request, c *instance) error {
	memory, err := machineMemory()
	if err != nil {
		return err
	}
	var usage v1.ResourceList
	for asked := (time.Time{}); ; {
		if now := time.Now().Truncate(usageEvery); !now.Equal(asked) {
			if c, usage, err = s.usage(r.Context(), c); codeOf(err) == http.StatusNotFound {
				return nil // the container is gone
			} else if err != nil {
				return err
			}
			asked = now
		}
		stats := docker.StatsResponse{ID: c.ID, Name: "/" + c.Name, OSType: "linux", Read: time.Now()}
		stats.PreRead = stats.Read.Add(-time.Second)
		stats.PreCPUStats, stats.CPUStats = s.cpu.count(c.ID, usage.Cpu().AsApproximateFloat64())
		stats.MemoryStats = docker.MemoryStats{
			Usage: uint64(usage.Memory().Value()), Limit: uint64(cmp.Or(c.Spec.Resources.Limits.Memory().Value(), memory)),
			Stats: map[string]uint64{"inactive_file": 0}, // clients subtract it
		}
		err := errors.Join(send(w, stats), flush(w))
		if err != nil || r.FormValue("stream") != "" && !isSet(r, "stream") || !backoff.Sleep(r.Context(), time.Second) {
			return err
		}
	}
}

// usage is empty for a container that does not run, or has not been measured yet. Then it looks whether the container
// has another pod, and returns it as it is now.
func (s *server) usage(ctx context.Context, c *instance) (*instance, v1.ResourceList, error) {
	var metrics struct {
		Containers []struct {
			Name  string
			Usage v1.ResourceList
		}
	}
	if c.Pod != nil {
		path := "/apis/metrics.k8s.io/v1beta1/namespaces/" + c.Namespace + "/pods/" + c.Pod.Name
		if err := s.cluster.call(ctx, http.MethodGet, path, nil, &metrics); err != nil && codeOf(err) != http.StatusNotFound {
			return nil, nil, err
		}
	}
	for _, m := range metrics.Containers {
		if m.Name == c.Spec.Name {
			return c, m.Usage, nil
		}
	}
	c, err := s.find(ctx, c.ID)
	return c, nil, err
}

// counters keeps CPU time by container, for clients that compare the answers of two requests.
type counters struct {
	mu  sync.Mutex
	all map[string]counter
}

type counter struct {
	docker.CPUStats
	at time.Time
}

// count adds the time since its last call, at a rate in cores.
func (m *counters) count(id string, cores float64) (before, after docker.CPUStats) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.all == nil {
		m.all = map[string]counter{}
	}
	now := time.Now()
	maps.DeleteFunc(m.all, func(_ string, c counter) bool { return now.Sub(c.at) > time.Hour })
	last, known := m.all[id]
	if !known {
		last.at, last.OnlineCPUs = now.Add(-time.Second), uint32(runtime.NumCPU())
	}
	after, passed := last.CPUStats, now.Sub(last.at)
	after.CPUUsage.TotalUsage += uint64(cores * float64(passed))
	after.SystemUsage += uint64(passed) * uint64(after.OnlineCPUs)
	m.all[id] = counter{after, now}
	return last.CPUStats, after
}
