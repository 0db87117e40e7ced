package node

import (
	"context"
	"errors"
	"time"

	"github.com/rundigitalplatform/rookery/internal/backoff"
	"github.com/rundigitalplatform/rookery/node/eviction"
	"github.com/rundigitalplatform/rookery/node/mounts"
	"github.com/rundigitalplatform/rookery/node/plan"
	"github.com/rundigitalplatform/rookery/node/spec"
	"github.com/rundigitalplatform/rookery/runtime"
)

// diskUsage is what a pod has on disk.
type diskUsage struct {
	volumes    mounts.Disk
	containers map[string]runtime.DiskUsage // the newest of each, by name
	all        runtime.DiskUsage            // older ones, too
}

// disk measures the pod's files.
func (m meter) disk(ctx context.Context) (diskUsage, error) {
	pod, sandbox := m.pod, m.sandbox
	out := diskUsage{containers: map[string]runtime.DiskUsage{}}
	var err error
	if out.volumes, err = m.a.mounts.Disk(ctx, pod); err != nil {
		return out, err
	}
	if sandbox == nil {
		return out, nil
	}
	call, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	byID, err := m.a.cfg.Runtime.Disk(call, *sandbox)
	if err != nil {
		return out, err
	}
	for _, u := range byID {
		out.all.Layer, out.all.Logs = out.all.Layer.Add(u.Layer), out.all.Logs.Add(u.Logs)
	}
	for _, c := range spec.Containers(pod) {
		if newest := plan.Newest(sandbox, c.Name); newest != nil {
			if u, ok := byID[newest.ID]; ok {
				out.containers[c.Name] = u
			}
		}
	}
	return out, nil
}

// usage is what eviction has to know of the pod; onDisk asks for that too, which is not cheap.
func (m meter) usage(ctx context.Context, onDisk bool) (eviction.Usage, error) {
	var out eviction.Usage
	counted, err := m.counters(ctx)
	if err != nil {
		return out, err
	}
	for _, c := range counted.Containers {
		out.Memory += c.Memory
		out.Processes += c.Processes
		out.Containers = append(out.Containers, eviction.ContainerUsage{Name: c.Name, Memory: c.Memory})
	}
	if !onDisk {
		return out, nil
	}
	d, err := m.disk(ctx)
	if err != nil {
		return out, err
	}
	out.Volumes, out.Layers = d.volumes.All(), d.all.Layer
	switch logs := string(m.a.cfg.Logs); { // they count only on the disk that has them
	case logs == "" || sameDisk(logs, m.a.node.store()):
		out.Layers = out.Layers.Add(d.all.Logs)
	case sameDisk(logs, m.a.cfg.Dir):
		out.Volumes = out.Volumes.Add(d.all.Logs)
	}
	for i := range out.Containers {
		u := d.containers[out.Containers[i].Name]
		out.Containers[i].Disk = u.Layer.Bytes + u.Logs.Bytes
	}
	return out, nil
}

// Files are measured for limits that only that can hold a pod to, and not while no pod has
// any: at most every 10 s, and so that it takes no more than a twentieth of the time.
const (
	measureAgain = 10 * time.Second
	measureShare = 20
	measureLate  = 5 * time.Minute // but not later than that
)

// holdToLimits evicts pods that have more on disk than they may.
func (a *Agent) holdToLimits(ctx context.Context) {
	pause := measureAgain
	for ctx.Err() == nil {
		backoff.Sleep(ctx, pause)
		began := time.Now()
		for w, snap := range a.snapshots() {
			if !snap.active() || !eviction.Limited(snap.pod) {
				continue
			}
			exceeded, err := snap.meter().exceeded(ctx)
			if err != nil && ctx.Err() == nil && !errors.Is(err, runtime.ErrUnavailable) {
				snap.warn("measure pod", "err", err)
			}
			if exceeded != "" {
				w.evict(exceeded, hardGrace, nil, nil)
			}
		}
		pause = min(max(measureAgain, measureShare*time.Since(began)), measureLate)
	}
}

// exceeded returns which limit on its files the pod exceeds, as a message; empty: none.
func (m meter) exceeded(ctx context.Context) (string, error) {
	d, err := m.disk(ctx)
	if err != nil {
		return "", err
	}
	volumes, containers := map[string]int64{}, map[string]int64{}
	for name, u := range d.volumes.EmptyDirs {
		volumes[name] = u.Bytes
	}
	for name, u := range d.containers {
		containers[name] = u.Layer.Bytes + u.Logs.Bytes
	}
	return eviction.Exceeded(m.pod, volumes, containers, d.volumes.Other.Bytes), nil
}
